"""The identity key while the root user's secret is changed on one server after another."""

from __future__ import annotations

import json

import pytest

from bleepstore.core.identities import sealing_key
from bleepstore.core.identities.sealing_key import RETIRED_MAX, IdentityKey, IdentityKeyUnknown
from bleepstore.keys.sealing import WrongKey
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.engines.memory import MemoryStore


@pytest.fixture
def shared(monkeypatch: pytest.MonkeyPatch) -> MetadataStore:
    monkeypatch.setattr(sealing_key, "ROUNDS", 1)
    return MemoryStore()


def started(metadata: MetadataStore, secret: str, former: str = "", spare: bytes = b"") -> IdentityKey:
    """Return the identity key as a worker sees it after the server's start-up recovery."""
    IdentityKey(metadata, secret, former, spare=spare).check()
    return IdentityKey(metadata, secret, former, spare=spare)


def test_with_the_former_secret_old_and_new_servers_decrypt_each_others_data(shared: MetadataStore) -> None:
    """Fails if a process mistakes a re-encrypted key for a different key."""
    old = started(shared, "old")
    before = old.seal("before", "")
    new = started(shared, "new", former="old")
    assert new.unseal(old.seal("meanwhile", ""), "") == "meanwhile"
    assert old.unseal(new.seal("meanwhile", ""), "") == "meanwhile"
    assert started(shared, "new").unseal(before, "") == "before"
    # The former secret may have leaked, so it must not decrypt the key any more.
    with pytest.raises(IdentityKeyUnknown):
        IdentityKey(shared, "old").open()


def test_a_server_whose_key_was_replaced_can_decrypt_but_not_encrypt(shared: MetadataStore) -> None:
    """Fails if `seal` uses the key in memory without reading the system property."""
    old = started(shared, "old")
    session = old.seal("session", "")
    started(shared, "new")
    with pytest.raises(IdentityKeyUnknown, match="configure that value on this server too"):
        old.seal("access key", "")
    assert old.unseal(session, "") == "session"


def test_the_former_secret_recovers_data_encrypted_with_a_replaced_key(shared: MetadataStore) -> None:
    """This also applies to servers that are already running. Fails if `check` discards the key that it replaces."""
    early = started(shared, "old").seal("early", "")
    running = started(shared, "new")
    late = running.seal("late", "")
    with pytest.raises(WrongKey):
        running.unseal(early, "")
    for server in (started(shared, "new", former="old"), running, started(shared, "new")):
        assert (server.unseal(early, ""), server.unseal(late, "")) == ("early", "late")


def test_retired_keys_are_bounded(shared: MetadataStore) -> None:
    for number in range(RETIRED_MAX + 3):
        started(shared, str(number)).open()
    assert len(json.loads(shared.note(properties.IDENTITY_KEY.name) or "")["retired"]) == RETIRED_MAX


def declare(metadata: MetadataStore, key: IdentityKey, **targets: str) -> None:
    """Store notification targets, which are the simplest kind of stored secret."""
    metadata.put_note(
        properties.TARGETS.name,
        key.seal(json.dumps(targets), properties.TARGETS.name),
        metadata.note(properties.TARGETS.name),
    )


def declared(metadata: MetadataStore, key: IdentityKey) -> dict[str, str]:
    return dict(json.loads(key.unseal(metadata.note(properties.TARGETS.name) or "", properties.TARGETS.name)))


def test_the_spare_of_any_node_stands_in_for_the_former_secret(shared: MetadataStore) -> None:
    declare(shared, started(shared, "first", spare=b"a"), hook="1")
    started(shared, "first").add_spare(b"b")
    started(shared, "second", spare=b"a")
    started(shared, "third", spare=b"b")
    assert declared(shared, IdentityKey(shared, "second", spare=b"a")) == {"hook": "1"}  # a new worker of node a
    assert IdentityKey(shared, "second", spare=b"c").is_lost()
    assert declared(shared, started(shared, "third")) == {"hook": "1"}  # a backup on another volume, or an old release
    started(shared, "fourth", former="third")
    assert IdentityKey(shared, "fifth", spare=b"a").is_lost()


def test_a_spare_does_not_keep_sessions_alive_in_a_store_without_secrets(shared: MetadataStore) -> None:
    session = started(shared, "leaked", spare=b"a").seal("session", "")
    with pytest.raises(WrongKey):
        started(shared, "new", spare=b"a").unseal(session, "")


def test_resets_destroy_nothing_that_the_lost_secret_opens(shared: MetadataStore) -> None:
    declare(shared, started(shared, "lost"), kept="old", replaced="old")
    for secret in (*map(str, range(RETIRED_MAX + 1)), "new"):
        IdentityKey(shared, secret).reset()
    note = shared.note(properties.IDENTITY_KEY.name)
    IdentityKey(shared, "new").reset()
    assert shared.note(properties.IDENTITY_KEY.name) == note
    declare(shared, started(shared, "new"), replaced="new")
    assert declared(shared, started(shared, "new", former="lost")) == {"kept": "old", "replaced": "new"}
    declare(shared, started(shared, "new"), last="new")
    assert declared(shared, started(shared, "new", former="lost")) == {"last": "new"}
