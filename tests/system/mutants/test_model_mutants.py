"""Verifies that the reference model detects a server that deviates from it (R-01)."""

from __future__ import annotations

import pytest

from tests.conftest import StartServer
from tests.system.mutants.conftest import StartMutant
from tests.system.reliability.models.model_checks import compare
from tests.system.reliability.models.model_machine import ServerAndModel


def test_server_that_merges_slashes_in_keys_is_detected(start_mutant: StartMutant) -> None:
    """R-01."""
    server = start_mutant("slashes_are_merged")
    machine = ServerAndModel(server, server.client())
    machine.put(key="a/b/c", body=b"one", metadata={})
    machine.versions_are_listed()
    machine.put(key="a//b", body=b"two", metadata={})
    with pytest.raises(AssertionError, match=r"^the versions differ: the server lists \[\('a/b', "):
        machine.versions_are_listed()


def test_server_that_acknowledges_too_early_is_detected(start_server: StartServer) -> None:
    """R-01: the steps are generated, and the first write of any kind exposes the fault."""
    server = start_server(module="tests.system.mutants.serve_early_answers")
    with pytest.raises(AssertionError, match=r"^the versions differ: the server lists (the delete markers )?\[\]"):
        compare(server, runs=20, steps=30)
