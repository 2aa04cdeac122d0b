"""The key-value engines. Each implements the `Keyspace` interface of `metadata.kv`."""
