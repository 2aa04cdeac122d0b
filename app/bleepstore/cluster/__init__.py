"""Runs a node of a cluster: the supervisor process, its rqlite, and changes of membership. See DESIGN.md."""
