"""Contract tests for export and import: every engine can import an export and then export it unchanged."""

from __future__ import annotations

import contextlib
import json
import re
import tempfile
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from bleepstore.backup.export.exporter import Exporter
from bleepstore.backup.export.file_reader import CheckedFile, open_checked
from bleepstore.backup.export.importer import Importer, Report
from bleepstore.domain import acl, annotations, quotas
from bleepstore.domain.encryption import Encryption, Seal
from bleepstore.domain.identities import AccessKey, Kind, User
from bleepstore.domain.object_lock import Lock, LockChange
from bleepstore.domain.quotas import Limits
from bleepstore.domain.types import Attributes, Checksum, Content, Restored, VersionChange, Versioning
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.features.identities import IdentityEdit
from tests.contract.metadata.base import Contract
from tests.contract.metadata.scene import OTHER, OWNER, START_MS, Scene

USER = "AIDAEXCHANGE"
HELD = Lock("GOVERNANCE", START_MS + 10**12, True)


def export(store: MetadataStore, *, has_secrets: bool = True) -> list[str]:
    with tempfile.TemporaryDirectory() as folder:
        return list(Exporter(store, folder, {OWNER, OTHER}, has_secrets=has_secrets).lines())


@contextlib.contextmanager
def written(lines: Sequence[str]) -> Iterator[CheckedFile]:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "file"
        path.write_text("".join(lines), encoding="utf-8", newline="")
        with open_checked(str(path)) as file:
            yield file


def load(store: MetadataStore, lines: Sequence[str], **options: Any) -> Report:
    with written(lines) as file:
        return Importer(store, file, **options).run()


def fill(scene: Scene) -> None:
    """Fill the store with every kind of record that it can hold."""
    store = scene.store
    plain, old, new = [
        scene.bucket(versioning, name=name)
        for name, versioning in (
            ("plain", Versioning.UNVERSIONED),
            ("old", Versioning.SUSPENDED),
            ("versions", Versioning.ENABLED),
        )
    ]
    scene.bucket(name="empty", owner=OTHER)
    described = scene.new(plain, "a\u2028b\0c", Content(is_inline=True, inline=bytes(range(256))))._replace(
        attributes=Attributes((("Content-Type", "text/pl\xe4in"),), (("name", "\xff"),), "GLACIER", "/x", Restored(START_MS)),
        tags=(("k", "v"), ("e", "")),
        acl=acl.private(OTHER),
        checksum=Checksum("CRC32", "AAAAAA=="),
        writer=USER,
    )  # fmt: skip
    store.publish(described, None, scene.op())
    sealed = scene.new(plain, "encrypted")._replace(encryption=Encryption("AES256", "key", seal=Seal("salt", "crc")))
    store.publish(sealed, None, scene.op())
    manifest, _ = scene.multipart(plain, "parts")
    store.put_annotation(_row(scene, plain, "parts"), _annotation("note", 3), b"abc", scene.op())
    scene.later()
    scene.put(new, "copy of parts", Content(manifest=manifest))
    for number in range(3):  # versions, a delete marker, and the version from before versioning was enabled
        scene.later()
        scene.put(new, "k", Content(is_inline=True, inline=b"%d" % number))
    scene.delete(new, "k")
    scene.put(new, "k")
    scene.put(old, "null")
    scene.enable(old)
    scene.later()
    scene.put(old, "null")
    scene.put(old, "marked")
    scene.suspend(old)
    scene.delete(old, "marked")
    held = scene.new(new, "held")._replace(lock=HELD)
    store.publish(held, None, scene.op())
    upload = scene.upload(new, "open")
    scene.put_parts(new, "open", upload, [1, 3, 10_000])
    scene.upload(new, "without parts")
    store.put_document(new, "tagging", "<Tagging/>", scene.op())
    store.put_document(plain, quotas.DOCUMENT, quotas.dump(Limits(10_000, 100)), scene.op())
    store.remember_backend("cold")
    store.limit_user(USER, Limits(None, 7))
    key = AccessKey(name="AKIAEXCHANGE", user="ann", sealed="secret")
    user = User(name="ann", id=USER, keys=(key.name,))
    assert store.change_identities([IdentityEdit(each.kind, each.name, None, each.dump()) for each in (key, user)])
    store.put_note("identity_key", '{"sealed":"x"}', None)


def _row(scene: Scene, bucket: str, key: str) -> Any:
    row = scene.current(bucket, key)
    assert row is not None
    return row


def _annotation(name: str, size_bytes: int) -> annotations.Annotation:
    return annotations.Annotation(name, START_MS, size_bytes, "e", Checksum("CRC32", "AAAAAA=="))


@cache
def whole() -> tuple[str, ...]:
    """Return the export of a store that contains every kind of record."""
    source = MemoryStore()
    source.open()
    fill(Scene(source))
    return tuple(export(source))


def lasting(lines: list[str]) -> list[str]:
    """Return the parts of an export that an import into a non-empty store preserves.

    Such a store keeps its own id, does not restart an aborted upload, and gives completed uploads new ids.
    """
    kept = [line for line in lines if json.loads(line)["kind"] not in ("note", "upload", "end")]
    return [re.sub(r'"upload_id":"\w+"', "", line) for line in kept]


class RoundTripContract(Contract):
    def test_an_export_comes_back_the_same(self, scene: Scene) -> None:
        report = load(scene.store, whole())
        assert (report.buckets, report.uploads, report.left_out, report.kept) == (4, 2, 0, [])
        assert export(scene.store) == list(whole())
        assert list(scene.store.verify()) == []
        found = scene.store.look_up("versions", "k", inline=True).version
        assert found is not None
        assert scene.store.look_up("plain", "a\u2028b\0c", inline=True).version.content.inline == bytes(range(256))  # type: ignore[union-attr]


class ExchangeContract(RoundTripContract):
    def test_an_import_that_was_cut_off_goes_on(self, scene: Scene) -> None:
        """The import is interrupted at one line after another, and its saved progress may be far behind that line."""
        with written(whole()) as file:
            for last in range(1, file.lines, 3):

                def end(share: float, last: int = last) -> None:
                    if share >= last / file.lines:
                        raise KeyboardInterrupt

                importer = Importer(scene.store, file, tell=end)
                with pytest.raises(KeyboardInterrupt):
                    importer.run()
                importer._flush_versions()  # more is written than the saved progress records
                importer._flush_identities()
            Importer(scene.store, file).run()
        assert export(scene.store) == list(whole())

    def test_what_is_there_is_kept_unless_it_is_to_be_replaced(self, scene: Scene) -> None:
        plain = scene.bucket(name="plain")
        scene.put(plain, "mine")
        report = load(scene.store, whole())
        assert report.kept == ["plain"]
        assert scene.current(plain, "mine") is not None
        assert scene.current(plain, "parts") is None
        assert scene.current("versions", "copy of parts") is not None
        release = VersionChange(lock=LockChange(HELD, None))
        scene.store.update_version("versions", "held", None, release, scene.op())
        load(scene.store, whole(), replaces=True)
        assert scene.current(plain, "mine") is None
        assert lasting(export(scene.store)) == lasting(list(whole()))

    def test_without_secrets_there_are_no_keys(self, scene: Scene) -> None:
        load(scene.store, whole())
        lines = export(scene.store, has_secrets=False)
        assert "secret" not in "".join(line for line in lines if "has_secrets" not in line)
        other = MemoryStore()
        other.open()
        assert load(other, lines).left_out == 1
        assert other.identity(Kind.KEY, "AKIAEXCHANGE") is None
        assert User.load(other.identity(Kind.USER, "ann") or "").keys == ()
