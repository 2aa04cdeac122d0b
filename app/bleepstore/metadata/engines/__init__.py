"""The engines other than embedded SQLite.

Each is a keyspace for `metadata.kv`, except rqlite, which runs `metadata.sql`.
"""
