"""The state of the nodes, the quorum and the pool, for operators and for metrics."""
