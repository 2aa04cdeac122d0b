"""Translates the SQL of S3 Select into DuckDB's.

The client's text is never passed on. Each supported kind of syntax node has a template, and any other node is an error.
Names become column numbers or string literals, and every string literal is written by `values.literal`.
"""
