"""Blob storage: its interface (`base`), wrappers, and one package for each backend. See DESIGN.md in this directory.

May import `domain`, `config`, `runtime` and `util`.
"""
