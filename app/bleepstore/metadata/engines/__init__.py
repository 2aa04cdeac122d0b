"""The metadata engines other than embedded SQLite.

Each implements a `Keyspace` for `metadata.kv`, except rqlite, which runs the statements of `metadata.sql`.
"""
