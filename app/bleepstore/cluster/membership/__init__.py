"""Founds a cluster, and changes its nodes, their addresses and their zones."""
