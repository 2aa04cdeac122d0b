"""The system properties that `cluster init` carries over. tests/system/cluster/test_conversion.py runs the command."""

from __future__ import annotations

from bleepstore.cluster.membership.conversion import notes_to_keep
from bleepstore.core.gc import quarantine
from bleepstore.core.gc.quarantine import Quarantine
from bleepstore.metadata import properties
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.storage.base import MAIN


def test_the_quarantine_and_its_suspension_are_kept() -> None:
    embedded, name = MemoryStore(), properties.QUARANTINE.of(MAIN).name
    quarantine.change(embedded, MAIN, lambda _: Quarantine({"0" * 16: 7}, is_suspended=True))
    notes = {name: embedded.note(name), "run": "a session of the embedded store"}
    assert notes_to_keep(notes) == {name: notes[name]}
