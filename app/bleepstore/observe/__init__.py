"""Observability: logs, the audit log, health checks, metrics and traces.

May import `domain`, `config`, `runtime` and `util`.
"""
