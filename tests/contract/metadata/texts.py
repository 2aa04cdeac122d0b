"""Contract tests that strings from clients are returned unchanged, and that distinct strings stay distinct."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial

import pytest
from hypothesis import strategies as st

from bleepstore.domain.types import Attributes, ListQuery, PartRun, UploadQuery, VersionChange, Versioning, VersionQuery
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.features.lifecycle import Reminder
from tests.contract.metadata.annotations import annotate, names
from tests.contract.metadata.base import Contract
from tests.contract.metadata.listing import tried
from tests.contract.metadata.oracle import expected, items_of, utf8
from tests.contract.metadata.renaming import rename
from tests.contract.metadata.scene import Scene

# Each group has strings that some database, driver or format misinterprets, or treats as equal to each other.
NASTY = {
    "bytes": ("x'ab'", "X'AB' ", "\u00a0x'ab'", "x''", "x'61'", "a", "x'ab'/1", "\\x61"),
    "values": ("1", "01", "1.0", "1e0", "null", "true", "[97]", '{"a":1}', "2026-01-01T00:00:00Z"),
    "syntax": ("'", '"', "\\", "%", "_", ":key", "?", "$1", "--", "*", "{a}", "(a", "=a", "\\u0061"),
    "paths": (".", "..", "/", "a//b", "a/../b", "__a__", "%2F", "#"),
    "characters": ("a", "A", "a ", "a\x00", "a\x00b", "\x00\x01", "\r\n", "é", "e\u0301", "\ufeff", "\ufffd", "\U0010ffff"),
}  # fmt: skip
PIECES = st.sampled_from([text for group in NASTY.values() for text in group]) | st.characters(codec="utf-8")
TEXTS = st.lists(PIECES, min_size=1, max_size=3).map("".join)


class TextContract(Contract):
    @pytest.mark.parametrize("group", NASTY)
    def test_texts_that_look_like_something_else_survive(self, scene: Scene, group: str) -> None:
        """This test fails on rqlite if strings such as x'ab' are sent unchanged."""
        check_texts(scene, NASTY[group])

    def test_any_text_survives(self, scene: Scene) -> None:
        tried(scene, lambda data: check_texts(scene, data.draw(st.lists(TEXTS, min_size=1, max_size=3, unique=True))))


def check_texts(scene: Scene, texts: Collection[str]) -> None:
    ordered = sorted(texts, key=utf8)
    bucket = scene.bucket(Versioning.ENABLED)
    for check in (_as_keys, _as_values, _as_names):
        check(scene, bucket, ordered)


def _as_keys(scene: Scene, bucket: str, texts: list[str]) -> None:
    """Use the strings as object and upload keys, and as prefixes, delimiters and markers in all three listings."""
    store = scene.store
    versions = [(text, scene.put(bucket, text).version_id) for text in texts]
    uploads = [(text, scene.upload(bucket, text)) for text in texts]
    for text in texts:
        for asked in ((text, "", ""), ("", text, ""), ("", "", text)):
            shown = partial(items_of, name_and_id=lambda row: (row.key, row.version_id))
            assert shown(store.list_current(ListQuery(bucket, *asked)), has_ids=False) == expected(versions, *asked)
            assert shown(store.list_versions(VersionQuery(bucket, *asked)), has_ids=True) == expected(versions, *asked)
            page = store.list_uploads(UploadQuery(bucket, *asked))
            assert items_of(page, lambda row: (row.key, row.upload_id), True) == expected(uploads, *asked)
    for (text, version_id), (_, upload_id) in zip(versions, uploads, strict=True):
        scene.put_parts(bucket, text, upload_id, [1])
        completed = scene.complete(bucket, text, upload_id, [PartRun(1, 1, 5)])
        scene.delete(bucket, text, version_id)
        assert scene.ids(bucket, text) == [completed.version_id]
    other = scene.bucket()
    scene.put(other, source := "the first key")
    for text in texts:
        rename(scene, other, source, source := text)
        assert [row.key for row in store.list_current(ListQuery(other)).entries] == [text]


def _as_values(scene: Scene, bucket: str, texts: list[str]) -> None:
    store = scene.store
    for text in texts:
        pairs = ((text, text),)
        attributes = Attributes(pairs, pairs, website_redirect=text)
        store.update_version(bucket, text, None, VersionChange(tags=pairs, attributes=attributes), scene.op())
        version = scene.current(bucket, text)
        assert version is not None
        assert (version.key, version.tags, version.attributes) == (text, pairs, attributes)
        store.put_document(bucket, "tagging", text, scene.op())
        assert store.bucket(bucket).documents["tagging"] == text
        assert store.put_note("text", text, store.note("text"))
        assert store.note("text") == text


def _as_names(scene: Scene, bucket: str, texts: list[str]) -> None:
    store, version = scene.store, scene.current(bucket, texts[0])
    assert version is not None
    for text in texts:
        annotate(scene, version, text)
    assert names(scene, version) == texts
    for number, text in enumerate(texts, start=1):
        assert names(scene, version, after=text) == texts[number:]
        assert names(scene, version, prefix=text) == [each for each in texts if each.startswith(text)]
    reminders = [Reminder(1, text) for text in texts]
    store.remind(store.bucket(bucket), reminders)
    assert set(store.reminders(store.bucket(bucket), 2, 100)) == set(reminders)
    assert store.change_identities([IdentityEdit(bucket, text, None, text) for text in texts])
    assert list(store.identities(bucket, "", 100)) == [(text, text) for text in texts]
