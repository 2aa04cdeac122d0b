"""A master key cannot leave the configuration while objects need it."""

from __future__ import annotations

import hashlib
from typing import Any

import pytest

from bleepstore.core.encryption import key_checks, removed_keys
from bleepstore.core.encryption.data_keys import Keys
from bleepstore.core.encryption.removed_keys import ROLLOUT_MS, Configured, MasterKeyNeeded
from bleepstore.domain.encryption import SSE_C, SSE_KMS, SSE_S3, Encryption, EncryptionSpec
from bleepstore.domain.types import Upload
from bleepstore.keys.ring import KeyRing
from bleepstore.metadata.base import MetadataStore
from tests.contract.metadata.scene import OWNER, Scene


def ring(*names: str) -> KeyRing | None:
    """Names that differ only in case have the same key."""
    return KeyRing({name: hashlib.sha256(name.lower().encode()).digest() for name in names}) if names else None


def by(name: str) -> Encryption:
    return Keys(ring(name)).make(EncryptionSpec(SSE_S3)).encryption


@pytest.fixture
def scene(metadata: MetadataStore) -> Scene:
    """Return a store that has had the key "old", and has only its check value, as after an earlier release."""
    found = Scene(metadata)
    found.bucket(name="b-ucket")
    key_checks.check(metadata, ring("old") or KeyRing({}))
    return found


def put(scene: Scene, encryption: Encryption | None, key: str = "") -> None:
    new = scene.new("b-ucket", key or scene.op())._replace(encryption=encryption)
    scene.store.publish(new, None, scene.op())


def start(
    scene: Scene, *names: str, now_ms: int = 0, is_reload: bool = False, records: bool = True, **more: Any
) -> None:
    keys = Configured(ring(*names), **more)
    if keys.ring is not None:
        key_checks.check(scene.store, keys.ring, records=records)
    removed_keys.check(scene.store, keys, now_ms, is_reload=is_reload, records=records)


def test_a_needed_key_must_stay_or_be_declared_lost(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(key_checks, "SAMPLE_ROWS", 2)
    monkeypatch.setattr(key_checks, "PAGE", 2)
    for encryption in (None, Encryption(SSE_C, "wrapped"), None, None):
        put(scene, encryption)
    put(scene, by("old"), "needy")
    for names in (("new",), (), ("new",)):
        with pytest.raises(MasterKeyNeeded, match="master key old .* 'needy' .* b-ucket.* encryption.lost_keys"):
            start(scene, *names)
    start(scene, "OLD")
    start(scene, "new", lost=["old"])
    with pytest.raises(MasterKeyNeeded):
        start(scene, "new", lost=["other"])


def test_a_refusal_is_repeated_without_a_search_until_the_object_is_gone(
    scene: Scene, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(key_checks, "SAMPLE_ROWS", 1)
    for key, encryption in (("a", None), ("b", None), ("c", by("old"))):
        put(scene, encryption, key)
    for searches in (True, False):
        with pytest.raises(MasterKeyNeeded):
            start(scene)
        assert ("searching" in capsys.readouterr().err) == searches
    put(scene, None, "c")
    start(scene)


def test_an_unfinished_upload_needs_its_key(scene: Scene) -> None:
    upload = Upload("u" * 32, "b-ucket", "k", OWNER, OWNER, scene.now_ms, encryption=by("old"))
    scene.store.create_upload(upload, scene.op())
    with pytest.raises(MasterKeyNeeded, match="upload uuu"):
        start(scene, "new")


@pytest.mark.parametrize("comeback", ["start", "reload", "import"])
def test_an_unused_key_is_searched_for_once_unless_it_comes_back(scene: Scene, comeback: str) -> None:
    start(scene, "new")
    put(scene, by("old"))  # only a second search would find it
    start(scene, "new")
    if comeback == "import":
        key_checks.import_check_values(scene.store, f'{{"old": "{by("old").wrapped_key}"}}')
    else:
        start(scene, "new", "old", is_reload=comeback == "reload")
    with pytest.raises(MasterKeyNeeded):
        start(scene, "new")


@pytest.mark.parametrize("how", [{"is_reload": True}, {"records": False}, {"server": "other"}])
def test_a_search_does_not_count_while_others_may_encrypt_with_the_key(scene: Scene, how: dict[str, Any]) -> None:
    start(scene, "new", **how)
    put(scene, by("old"))
    with pytest.raises(MasterKeyNeeded):
        start(scene, "new", now_ms=ROLLOUT_MS)


def test_a_server_that_had_the_key_searches_however_late_it_loses_it(scene: Scene) -> None:
    start(scene, "new", "old", server="late")
    start(scene, "new", server="early")
    put(scene, by("old"))
    with pytest.raises(MasterKeyNeeded):
        start(scene, "new", server="late", now_ms=7 * ROLLOUT_MS)


def test_a_result_holds_only_once_no_other_server_has_the_key(scene: Scene) -> None:
    start(scene, "new", "old", server="late")
    start(scene, "new", server="early")
    put(scene, by("old"), "k")
    with pytest.raises(MasterKeyNeeded):
        start(scene, "new", server="early", records=False)
    put(scene, None, "k")
    start(scene, "new", server="late")
    put(scene, by("old"))  # only another search would find it
    for server in ("early", "late"):
        start(scene, "new", server=server)


def test_servers_that_come_after_the_rollout_do_not_search(scene: Scene) -> None:
    start(scene, "new", server="first")
    put(scene, by("old"))
    start(scene, "new", server="later", now_ms=ROLLOUT_MS + 1)


def test_a_reload_leaves_a_long_search_to_a_restart(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(key_checks, "SAMPLE_ROWS", 1)
    put(scene, None)
    put(scene, None)
    with pytest.raises(MasterKeyNeeded, match="Restart"):
        start(scene, "new", is_reload=True)
    start(scene, "new")
    start(scene, "new", is_reload=True)


@pytest.mark.parametrize(
    ("name", "text", "key_id"), [("kms:vault", "vault:v1:AAAA", "old"), ("kms:aws", "AAAA", "arn:aws:kms:r:1:key/k")]
)
def test_a_needed_service_must_stay_or_be_declared_lost(scene: Scene, name: str, text: str, key_id: str) -> None:
    start(scene, "old", services=[name])
    put(scene, Encryption(SSE_KMS, text, key_id))
    start(scene, services=[name])
    with pytest.raises(MasterKeyNeeded, match=f"service {name} .* encryption.former_kms"):
        start(scene)
    start(scene, lost=[name])
