"""Simulated power cuts, which replay the recorded writes of a server."""
