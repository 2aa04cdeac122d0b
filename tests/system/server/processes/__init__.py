"""The master and its workers: signals, reloads, locks, and what they need from the machine."""
