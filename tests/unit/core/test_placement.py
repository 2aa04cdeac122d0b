"""Choosing the backend for a bucket's new blobs."""

from __future__ import annotations

import pytest

from bleepstore.config.values.backends import Backend
from bleepstore.core.placement import DOCUMENT, Placement, document
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.types import Bucket
from bleepstore.storage.base import MAIN
from bleepstore.storage.memory.backend import MemoryStorage
from bleepstore.storage.multi import MultiBackend

PLACES = MultiBackend(MemoryStorage(), {name: MemoryStorage() for name in ("cold", "warm", "new")})


def bucket(name: str, backend: str | None = None) -> Bucket:
    return Bucket(1, name, "me", "us-east-1", 0, documents={} if backend is None else {DOCUMENT: document(backend)})


def test_precedence_is_bucket_setting_then_first_pattern_then_default_then_main() -> None:
    rules = [
        Backend("cold", "memory", ("archive-*", "?1"), "deep"),
        Backend("warm", "memory", ("archive-b*", "x"), "warm"),
        Backend("new", "memory"),
    ]
    placement = Placement(PLACES, rules)
    assert placement.name_for(bucket("archive-a")) == "cold"
    assert placement.name_for(bucket("archive-b")) == "cold"
    assert placement.name_for(bucket("x")) == "warm"
    assert placement.name_for(bucket("b1")) == "cold"
    assert placement.name_for(bucket("bb1")) == MAIN
    assert placement.name_for(bucket("archive-a", "warm")) == "warm"
    assert placement.name_for(bucket("archive-a", MAIN)) == MAIN
    placement = Placement(PLACES, [*rules[:2], Backend("new", "memory", is_default=True)])
    assert placement.name_for(bucket("bb1")) == "new"
    assert placement.name_for(bucket("x")) == "warm"
    assert placement.name_for(bucket("bb1", MAIN)) == MAIN
    assert placement.storage_for(bucket("bb1")) is PLACES.members()["new"]


def test_a_location_constraint_selects_its_backend() -> None:
    placement = Placement(
        PLACES, [Backend("cold", "memory", location="deep"), Backend("warm", "memory", location="warm")]
    )
    assert placement.at_location("deep") == "cold"
    assert placement.at_location("cold") is None
    assert placement.at_location("eu-west-1") is None


def test_a_bucket_on_an_unconfigured_backend_rejects_writes() -> None:
    with pytest.raises(ServiceUnavailable, match=r"gone.*not configured"):
        Placement(PLACES, [Backend("cold", "memory")]).storage_for(bucket("b", "gone"))
