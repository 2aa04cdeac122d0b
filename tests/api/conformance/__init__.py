"""Generates and checks specs/conformance.md, which lists the supported AWS operations and parameters with tests."""
