"""Benchmarks of clusters whose nodes all run on this machine."""
