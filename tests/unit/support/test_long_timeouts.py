"""tests/support/guard/long_timeouts.py overrides every timeout that it lists, in a process with a test server's environment."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

from tests import ROOT
from tests.support.cases import for_each
from tests.support.guard.long_timeouts import TIMEOUTS, real_timeouts
from tests.support.servers import RunningServer
from tests.support.waiting import NEVER_S


def values_in_a_server(tmp_path: Path, names: list[str], environ: dict[str, str]) -> list[object]:
    code = "import json, pkgutil, sys; print(json.dumps([pkgutil.resolve_name(name) for name in sys.argv[1:]]))"
    environment = RunningServer(tmp_path, environ=environ).environment()
    done = subprocess.run([sys.executable, "-c", code, *names], env=environment, capture_output=True, check=True)
    return json.loads(done.stdout)


def test_timeouts_in_default_arguments_are_lengthened_unless_the_module_opts_out(tmp_path: Path) -> None:
    names = [
        "bleepstore.runtime:SerialThread.submit.__defaults__",
        "bleepstore.metadata.sqlite.connections:OPEN_WAIT_MS",
    ]
    assert values_in_a_server(tmp_path, names, {}) == [[NEVER_S], NEVER_S * 1_000]
    assert values_in_a_server(tmp_path, names, real_timeouts("runtime")) == [[10], NEVER_S * 1_000]


@for_each("module", TIMEOUTS)
def test_every_listed_timeout_exists_in_its_module(module: str) -> None:
    """The test reads the source, because some modules need packages that `make test` does not install."""
    path = ROOT / "app" / "bleepstore" / module.replace(".", "/")
    source = (path / "__init__.py" if path.is_dir() else path.with_suffix(".py")).read_text()
    assigned = {line.split()[0].removesuffix(":") for line in source.splitlines() if line[:1].isupper()}
    assert assigned >= set(TIMEOUTS[module])
