"""General-purpose utilities: lazy imports, optional system calls, file modes, text files and HTTP.

May import only the standard library, and lxml in `xml_reader`.
"""
