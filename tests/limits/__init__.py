"""Bounds on time, rate, memory and size: `make bench-limits`, alone on the machine. No test suite runs them."""
