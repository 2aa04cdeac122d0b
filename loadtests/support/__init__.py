"""Code that the benchmarks share: clients, servers to compare, test data, statistics and reports."""
