"""Inventories, analytics exports and metrics configurations."""
