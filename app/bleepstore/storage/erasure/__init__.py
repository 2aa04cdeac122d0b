"""The `erasure` backend, which stores each blob as fragments or copies on several disks. See DESIGN.md."""
