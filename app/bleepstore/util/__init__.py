"""General-purpose utilities: lazy imports, support for legacy import paths, file modes, /proc and text files.

May import only the standard library.
"""
