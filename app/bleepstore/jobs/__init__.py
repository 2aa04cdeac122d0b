"""Long-running work on many objects: batch jobs, and scheduled reports such as inventories."""
