"""General-purpose utilities: lazy imports, support for legacy import paths, file modes, /proc, text files and HTTP.

May import only the standard library.
"""
