"""Bucket notifications: their configuration, their records, their delivery to targets, and listeners.

See specs/notifications.md.
"""
