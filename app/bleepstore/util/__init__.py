"""Small utilities that know nothing about object storage: lazy imports, old import paths, file modes, /proc and text
files.

May import only the standard library.
"""
