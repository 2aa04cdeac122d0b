"""Decides where data, keys, certificates and logs are, and describes those locations."""
