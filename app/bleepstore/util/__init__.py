"""General-purpose utilities: lazy imports, old import paths, file modes, /proc and text files.

May import only the standard library.
"""
