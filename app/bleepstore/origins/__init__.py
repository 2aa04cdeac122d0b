"""Serves existing buckets and directories under their own keys, and only ever reads them. See DESIGN.md."""
