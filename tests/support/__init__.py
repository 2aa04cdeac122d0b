"""Helpers shared by all tests: real servers and databases, emulators, fault injection, and waiting."""
