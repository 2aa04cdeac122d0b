"""Folder sizes and queries: the two sub-resources, and the commands `du` and `query`."""
