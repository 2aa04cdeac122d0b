"""Starts a mutant in the same way as any other test server."""

from __future__ import annotations

import sys
from dataclasses import dataclass

from tests.support.servers import RunningServer


@dataclass
class MutantServer(RunningServer):
    """A server with an injected fault. `mutant` is the fault's name in `tests/system/mutants/faults.py`."""

    mutant: str = ""

    def command(self) -> list[str]:
        interpreter, option, _, *rest = super().command()
        assert (interpreter, option) == (sys.executable, "-m")
        return [interpreter, option, "tests.system.mutants.serve", self.mutant, *rest]
