"""A process is killed while it commits a change to users.

Other processes detect the change, and resume caching users after the next write. The tests fail if `Writer._commit`
does not check the generation counter of identities.
"""

from __future__ import annotations

import signal
import subprocess
import sys
from pathlib import Path

import pytest

from bleepstore.metadata.features.identities import IdentityEdit
from tests import ROOT
from tests.unit.metadata.sqlite.scenarios import made_store
from tests.unit.metadata.sqlite.stores import publish

DIES = """
import os, signal, sys
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.sql.generations import GenerationCounters
from bleepstore.metadata.sqlite.store import SqliteStore

before = GenerationCounters.{step}
def die(self, slots):
    slots = list(slots)
    if {when}:
        before(self, slots)
    if slots:
        os.kill(os.getpid(), signal.SIGKILL)
GenerationCounters.{step} = die
store = SqliteStore(sys.argv[1])
store.open()
store.change_identities([IdentityEdit("user", "ann", "{{}}", None)])
"""


@pytest.mark.ci
@pytest.mark.parametrize(
    ("step", "when", "left"), [("begin", True, "{}"), ("end", False, None)], ids=["before", "after"]
)
def test_users_are_cached_again_after_a_kill_during_a_commit(
    tmp_path: Path, step: str, when: bool, left: str | None
) -> None:
    store = made_store(tmp_path)
    store.open()
    try:
        assert store.change_identities([IdentityEdit("user", "ann", None, "{}")])
        before = store.identities_generation()
        code = DIES.format(step=step, when=when)
        killed = subprocess.run([sys.executable, "-c", code, store.path], cwd=ROOT, check=False, timeout=60)
        assert killed.returncode == -signal.SIGKILL
        assert store.identities_generation() & 1  # an odd generation disables caching
        assert store.identity("user", "ann") == left
        publish(store, "any")
        after = store.identities_generation()
        assert not after & 1
        assert after != before
    finally:
        store.close()
