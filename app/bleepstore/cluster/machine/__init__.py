"""A single machine whose metadata and blobs are on several disks."""
