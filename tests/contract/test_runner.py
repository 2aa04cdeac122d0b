"""Tests that the mutant runner counts a fault as detected only when a check in the named test fails."""

from __future__ import annotations

import pytest

from bleepstore.domain.errors import SlowDown
from bleepstore.metadata.engines.memory import MemoryKeyspace, MemoryStore
from bleepstore.metadata.kv.keyspace import BATCH_MAX, Batch
from bleepstore.metadata.kv.listing import Listings
from bleepstore.metadata.kv.store import KeyValueStore
from tests.contract.metadata_contract import MetadataContract
from tests.contract.runner import Finder, Patch, first_failure

LEASES = Finder("test_a_lease_has_one_holder_until_it_ends")


def test_a_mutant_with_an_outdated_signature_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    """The mutant is rejected even if its test never passes the missing argument, such as `brief`."""
    with pytest.raises(TypeError, match="outdated signature"):
        Patch(monkeypatch).setattr(KeyValueStore, "lease", lambda self, name, holder: True)
    with pytest.raises(TypeError, match="outdated signature"):
        Patch(monkeypatch).setattr(Listings, "list_current", lambda self, query: None)


def test_a_type_error_inside_a_mutant_does_not_count_as_detection(monkeypatch: pytest.MonkeyPatch) -> None:
    lease = KeyValueStore.lease
    Patch(monkeypatch).setattr(KeyValueStore, "lease", lambda *args: lease(*args[:-1]))
    with pytest.raises(TypeError, match="ttl_ms"):
        first_failure(MetadataContract, MemoryStore, LEASES)


def test_an_exception_counts_as_detection_only_if_expected(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise SlowDown

    Patch(monkeypatch).setattr(KeyValueStore, "lease", refuse)
    with pytest.raises(SlowDown):
        first_failure(MetadataContract, MemoryStore, LEASES)
    assert isinstance(first_failure(MetadataContract, MemoryStore, LEASES._replace(error=SlowDown)), SlowDown)


def test_an_assertion_in_production_code_does_not_count_as_detection(monkeypatch: pytest.MonkeyPatch) -> None:
    too_large = Batch(writes={b"%d" % number: b"" for number in range(BATCH_MAX + 1)})
    Patch(monkeypatch).setattr(KeyValueStore, "lease", lambda *_: MemoryKeyspace().commit(b"scope", too_large))
    with pytest.raises(AssertionError):
        first_failure(MetadataContract, MemoryStore, LEASES)


def test_only_a_failure_of_the_named_test_counts_as_detection(monkeypatch: pytest.MonkeyPatch) -> None:
    Patch(monkeypatch).setattr(KeyValueStore, "lease", lambda *_: True)
    assert isinstance(first_failure(MetadataContract, MemoryStore, LEASES), AssertionError)
    assert first_failure(MetadataContract, MemoryStore, Finder("test_a_bucket_id_is_never_used_again")) is None
