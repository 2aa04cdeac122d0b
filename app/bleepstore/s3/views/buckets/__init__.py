"""Views for the operations on a bucket: its creation, its listings and its configurations."""
