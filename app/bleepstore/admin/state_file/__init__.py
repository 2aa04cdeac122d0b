"""Applies a declared state to the store, and describes the store as such a state. See specs/decisions/0064."""
