"""The two implementations of `Disk` (../disk.py): a directory on this machine, and a disk of another node."""
