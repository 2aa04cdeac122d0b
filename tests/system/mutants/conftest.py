"""Fixtures for mutants: servers with one injected fault."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.system.mutants.servers import MutantServer

StartMutant = Callable[..., MutantServer]


@pytest.fixture
def start_mutant(tmp_path: Path) -> Iterator[StartMutant]:
    """Provide a function that starts a mutant, as in `start_mutant("dots_are_resolved")`.

    The server has one worker and its own data, and is killed when the test ends. Keyword arguments are `RunningServer`
    fields.
    """
    running: list[MutantServer] = []

    def start(name: str, **fields: Any) -> MutantServer:
        running.append(MutantServer(tmp_path / name, mutant=name, **fields))
        running[-1].start()
        return running[-1]

    yield start
    for server in running:
        server.kill9()
