"""Benchmarks with bounds on time, rate, memory and size.

No test suite includes them. Run `make bench-limits` on an otherwise idle machine.
"""
