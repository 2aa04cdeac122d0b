"""Health checks, metrics, traces and the audit log."""
