"""Keeps the `erasure` backend redundant: healing, scrubbing, and changes to its disks. See DESIGN.md."""
