"""Online backups: creating, scheduling, verifying, restoring and pruning the snapshots in a backup repository."""
