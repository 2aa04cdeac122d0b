"""The metadata store: its interface (`base`) and all engines. See DESIGN.md in this directory.

May import `domain`, `config`, `runtime` and `util`.
"""
