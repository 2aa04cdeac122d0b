"""Moving a bucket whose objects list different parts of the same upload, which happens after appends."""

from __future__ import annotations

from bleepstore.domain.types import Content, Manifest, PartRun
from bleepstore.metadata.base import MetadataStore
from tests.unit.core.maintenance.two_backends import Town


def test_the_parts_of_every_manifest_are_moved_once(metadata: MetadataStore) -> None:
    """Fails if only the first manifest of an upload is processed."""
    town = Town(metadata)
    upload_id = town.upload("c", [b"1", b"2", b"3", b"4"])
    town.complete("c", upload_id)
    for key, runs in (("a", (PartRun(2, 1, 1),)), ("b", (PartRun(1, 2, 1), PartRun(4, 1, 1)))):
        manifest = Manifest(upload_id, runs)
        town.publish(key, Content(manifest=manifest), manifest.parts_count, "etag")
    report = town.move()
    assert (town.places(), report.moved, report.there) == ({"cold"}, 4, 0)
