"""Key check values of master keys, including stores that were written without them."""

from __future__ import annotations

import hashlib

import pytest

from bleepstore.core.encryption import key_checks
from bleepstore.core.encryption.data_keys import Keys
from bleepstore.core.encryption.key_checks import WrongMasterKey, check
from bleepstore.domain.encryption import SSE_KMS, SSE_S3, Encryption, EncryptionSpec
from bleepstore.keys.ring import KeyRing
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from tests.contract.metadata.scene import Scene

ONE, TWO, THREE = (hashlib.sha256(text).digest() for text in (b"one", b"two", b"three"))


@pytest.fixture
def scene(metadata: MetadataStore) -> Scene:
    found = Scene(metadata)
    found.bucket(name="b-ucket")
    return found


def put(scene: Scene, described: Encryption | None) -> None:
    scene.store.publish(scene.new("b-ucket", scene.op())._replace(encryption=described), None, scene.op())


def written_with(key: bytes) -> Encryption:
    return Keys(KeyRing({"main": key})).make(EncryptionSpec(SSE_S3)).encryption


def test_a_key_name_is_bound_to_its_first_key_even_without_objects(scene: Scene) -> None:
    """Two servers may start with different keys before any object exists. Fails if check values are not recorded."""
    check(scene.store, KeyRing({"main": ONE}))
    check(scene.store, KeyRing({"other": TWO}))
    with pytest.raises(WrongMasterKey, match="the key named main is not"):
        check(scene.store, KeyRing({"other": TWO, "main": THREE}))
    check(scene.store, KeyRing({"other": TWO, "main": ONE}))


def test_a_wrong_key_is_not_recorded_for_objects_without_check_values(scene: Scene) -> None:
    """Fails if a new key name is recorded without testing the key against existing objects."""
    put(scene, written_with(ONE))
    with pytest.raises(WrongMasterKey):
        check(scene.store, KeyRing({"main": TWO}))
    assert scene.store.note(properties.KEY_CHECKS.name) is None
    check(scene.store, KeyRing({"main": ONE}))


def test_a_key_mismatch_extends_the_search_beyond_the_sample(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    """Fails if the search stops after the sample even though a sampled object contradicts a key."""
    monkeypatch.setattr(key_checks, "SAMPLE_ROWS", 2)
    monkeypatch.setattr(key_checks, "PAGE", 2)
    for described in (None, None, None, None, written_with(ONE)):
        put(scene, described)
    check(scene.store, KeyRing({"main": TWO}))
    with pytest.raises(WrongMasterKey):
        check(scene.store, KeyRing({"main": ONE}), may_read_all=False)
    check(scene.store, KeyRing({"main": ONE}))
    with pytest.raises(WrongMasterKey):
        check(scene.store, KeyRing({"main": TWO}))


def test_two_keys_used_under_one_name_are_reported_and_both_can_be_configured(
    scene: Scene, capsys: pytest.CaptureFixture[str]
) -> None:
    """Fails if the key ring tries only the key that an object names."""
    made = [Keys(KeyRing({"main": key})).make(EncryptionSpec(SSE_S3)) for key in (ONE, TWO)]
    for each in made:
        put(scene, each.encryption)
    check(scene.store, KeyRing({"main": TWO}))
    assert "two master keys were used under the name main" in capsys.readouterr().err
    for ring in (KeyRing({"main": ONE, "renamed": TWO}), KeyRing({"main": TWO, "older": ONE})):
        check(scene.store, ring)
        assert [Keys(ring).unwrap(each.encryption) for each in made] == [each.key for each in made]
    assert not capsys.readouterr().err


def test_a_kms_key_may_share_a_name_with_a_master_key(scene: Scene) -> None:
    put(scene, Encryption(SSE_KMS, "vault:v1:AAAA", "main"))
    check(scene.store, KeyRing({"main": ONE}))


def test_imported_check_values_replace_those_of_the_same_name(scene: Scene) -> None:
    check(scene.store, KeyRing({"main": TWO, "own": THREE}))
    key_checks.import_check_values(scene.store, f'{{"main": "{written_with(ONE).wrapped_key}"}}')
    with pytest.raises(WrongMasterKey, match="named main, own is"):
        check(scene.store, KeyRing({"main": TWO, "own": ONE}))
    check(scene.store, KeyRing({"main": ONE, "own": THREE}))
