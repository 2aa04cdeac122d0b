"""The metadata engines other than embedded SQLite.

All but one are key-value engines, which implement the `Keyspace` interface of `metadata.kv`. The exception is rqlite,
which runs the SQL statements of `metadata.sql`.
"""
