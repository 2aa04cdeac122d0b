"""The `raft` metadata engine, and the clients of rqlite that it and a node's supervisor use."""
