"""Races between requests, workers and other processes."""
