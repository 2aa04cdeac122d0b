"""When uses are written, and which entries are dropped. tests/api/admin/test_last_use.py has the interfaces."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore import runtime
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import load_config
from bleepstore.core import last_use
from bleepstore.core.identities import users
from bleepstore.core.last_use import HOUR_MS, LastUses, Use, UseRecorder
from bleepstore.core.mode import FENCED
from bleepstore.core.store import Store
from bleepstore.domain.identities import Actor
from bleepstore.domain.principals import key_subject, role_subject
from bleepstore.metadata import properties
from bleepstore.metadata.system_property import Transfer

START_MS = 500_000 * HOUR_MS
KEY = key_subject("key")


@pytest.fixture
def clock() -> list[int]:
    return [START_MS]


@pytest.fixture
def store(tmp_path: Path, clock: list[int]) -> Iterator[Store]:
    built = build_store(
        load_config({"data_dir": str(tmp_path), "metadata.engine": "memory", "storage.backend": "memory"}, environ={})
    )
    built.metadata.open()
    yield replace(built, now_ms=lambda: clock[0])
    built.metadata.close()


def stored(store: Store) -> str:
    return " ".join(text for _, text in store.metadata.list_notes("last_use/", last_use.SHARDS))


def test_a_key_in_constant_use_is_written_once_an_hour(
    store: Store, clock: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    texts, generation = set(), store.metadata.identities_generation()

    def sleep(seconds: float) -> None:
        last_use.note(store, KEY, "s3")
        texts.add(stored(store))
        clock[0] += round(seconds * 1000)
        if clock[0] > START_MS + 2.5 * HOUR_MS:
            raise InterruptedError

    monkeypatch.setattr(runtime, "sleep", sleep)
    with suppress(InterruptedError):
        store.features[UseRecorder].run_forever(store, START_MS)
    assert len(texts - {""}) == 3
    assert (LastUses(store).of(KEY), LastUses(store).since_ms) == (Use(START_MS + 2 * HOUR_MS, "s3"), START_MS)
    assert store.metadata.identities_generation() == generation


def test_another_worker_neither_rewrites_an_hour_nor_moves_it_back(store: Store) -> None:
    for moment_ms in (START_MS + 5, START_MS + 9, START_MS - HOUR_MS):
        worker = UseRecorder()
        worker.unstored[KEY] = Use(moment_ms, "s3")
        worker.save(store)
        assert LastUses(store).of(KEY) == Use(START_MS + 5, "s3")


def test_uses_wait_while_the_store_refuses_changes(store: Store) -> None:
    last_use.note(store, KEY, "s3")
    for is_fenced in (True, False):
        store.mode.watch(FENCED, lambda is_fenced=is_fenced: is_fenced)  # type: ignore[misc]
        store.features[UseRecorder].save(store)
        assert (KEY in stored(store)) != is_fenced


def test_only_the_entries_of_deleted_keys_and_roles_are_dropped(
    store: Store, clock: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(last_use, "SHARDS", 1)
    users.create_key(store.identities(), Actor("root"), "root", 7, key_id="kept")
    kept = [key_subject("kept", 7), key_subject("of/the/configuration")]
    deleted = [key_subject("kept", 6), key_subject("gone", 7), role_subject("gone", "AROA")]
    for subjects in (kept + deleted, [key_subject("one"), key_subject("two")]):
        for each in subjects:
            last_use.note(store, each, "s3")
        store.features[UseRecorder].save(store)
        clock[0] += 2 * last_use.CHECKED_AFTER_MS
    assert [each for each in kept + deleted if LastUses(store).of(each)] == kept


@pytest.mark.parametrize("transfer", [Transfer.FULL_RESTORE, Transfer.METADATA_RESTORE, Transfer.REBUILD])
def test_a_restore_keeps_the_uses_but_not_the_claim_that_none_is_missing(transfer: Transfer) -> None:
    assert list(properties.kept({"last_use/7": "{}", "last_use_since": "1"}, transfer)) == ["last_use/7"]
