"""Lifecycle rules and storage classes."""
