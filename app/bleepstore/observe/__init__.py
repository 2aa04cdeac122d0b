"""Observability: logs, the audit log, health checks, metrics, traces, and output for a terminal.

May import `domain`, `config`, `runtime` and `util`.
"""
