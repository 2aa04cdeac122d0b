"""The embedded SQLite engine: connections, group commit, caching, checkpoints and integrity checks."""
