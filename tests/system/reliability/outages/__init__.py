"""Full disks, locked databases, and storage services that are unavailable."""
