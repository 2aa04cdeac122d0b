"""The readers of each kind of origin. None of them can write."""
