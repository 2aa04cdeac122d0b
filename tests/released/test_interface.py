"""Programs that use the public Python interface of any release keep working (see interface.py)."""

from __future__ import annotations

import pytest

from tests.released.interface import breaks, facts, recorded

# Releases up to 0.12.1 inserted settings into these classes, so no order of fields suits them all. The values are the
# fields that were inserted last. Only the orders that have them are binding.
REORDERED = {
    "config:Auth": "users_file",
    "config:Config": "feed",
    "config:Server": "cors_origins",
    "config:Storage": "verify_reads",
}


@pytest.mark.ci  # imports the packages of every engine and backend
def test_the_interface_of_every_release_is_kept():
    found = {
        problem
        for fact in (*recorded(), *facts())  # today's facts show that the next release can be recorded
        for problem in breaks(fact)
        if "has moved" not in problem or REORDERED.get(fact.split()[0], "") in fact
    }
    assert not found, "\n".join(sorted(found))


@pytest.mark.parametrize(
    ("fact", "problem"),
    [
        ("storage.remote_upstream:Nothing is", "is gone"),
        ("storage.remote_upstream:Page takes cursor, entries", "has moved cursor"),
        ("storage.base:BlobInfo takes ref, modified_ms", "has moved modified_ms"),
        ("storage.base:BlobInfo takes ref, size_bytes", "has the new parameter modified_ms"),
        ("storage.base:ObjectStorage.read takes ref, start=0", "has the new parameter length"),
        ("storage.base:ObjectStorage.read takes ref, start=1, length=None", "has another default for start"),
        ("storage.base:ObjectStorage.delete takes blob", "has lost blob"),
        ("metadata.threads:in_threads takes except_for=()", "has moved except_for"),
        ("storage.base:BlobWriter requires commit write", "has the new abstract method discard"),
        ("storage.base:ObjectStorage has name colour", "has lost colour"),
        ("storage.base:PlaceGone extends domain.errors:NoSuchKey", "no longer extends domain.errors:NoSuchKey"),
    ],
)
def test_each_kind_of_break_is_found(fact, problem):
    assert f"{fact.split()[0]} {problem}" in breaks(fact)
