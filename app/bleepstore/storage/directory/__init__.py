"""A directory on a second disk or a NAS, as the cold tier of the `tiered` backend."""
