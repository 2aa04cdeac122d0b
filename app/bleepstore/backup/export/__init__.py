"""Export of all metadata as JSON Lines, and import into any engine."""
