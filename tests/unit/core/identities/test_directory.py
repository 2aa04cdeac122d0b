"""The per-process cache of access keys."""

from __future__ import annotations

import pytest

from bleepstore.core.identities import directory, minio_users, policies, stamps, users
from bleepstore.core.identities.attachments import attach_policy
from bleepstore.core.identities.directory import REFUSED_MAX, Identities
from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.domain.identities import Actor, Kind, User
from bleepstore.domain.principals import Principal
from bleepstore.metadata.engines.memory import MemoryStore
from tests.support.iam_users import long_policy

BY = Actor("root")


class Counting(MemoryStore):
    """Counts reads of identities."""

    reads = 0

    def identity(self, kind: Kind, name: str) -> str | None:
        self.reads += 1
        return super().identity(kind, name)


def test_an_unknown_key_is_cached_until_the_key_is_created() -> None:
    """S-22: unknown keys are cached, so response times do not reveal them and a client with an old key costs little."""
    metadata = Counting()
    identities = Identities(metadata, IdentityKey(metadata, "text"), Principal("r" * 64, "root", "root-key"), {}, {})
    assert identities.credential("ann-key", 1.0) is None
    before = metadata.reads
    assert all(identities.credential("ann-key", 1.0) is None for _ in range(10))
    assert metadata.reads == before
    users.create_user(identities, BY, "ann", 1)
    users.create_key(identities, BY, "ann", 1, key_id="ann-key", secret="ann-secret-key")
    found = identities.credential("ann-key", 1.0)
    assert found is not None
    assert found.secret_key == "ann-secret-key"
    users.delete_key(identities, BY, "ann-key")
    assert identities.credential("ann-key", 1.0) is None


def test_the_cache_of_unknown_keys_is_bounded() -> None:
    metadata = Counting()
    identities = Identities(metadata, IdentityKey(metadata, "text"), Principal("r" * 64, "root", "root-key"), {}, {})
    for _ in range(2):
        for number in range(2 * REFUSED_MAX):
            assert identities.credential(f"key {number}", 1.0) is None
    assert metadata.reads >= 3 * REFUSED_MAX


def test_a_stamp_survives_repeated_provisioning_but_never_returns() -> None:
    metadata = MemoryStore()
    identities = Identities(metadata, IdentityKey(metadata, "text"), Principal("r" * 64, "root", "root-key"), {}, {})

    def stamp_with(secret: str) -> str:
        minio_users.put_account(identities, BY, "ann", secret, 1)
        return stamps.stamp_of(identities, identities.credential("ann", 1.0))

    assert stamp_with("first-secret") == stamp_with("first-secret")
    seen = [stamp_with(each) for each in ("first-secret", "other-secret", "first-secret")]
    users.update_key(identities, BY, "ann", expires_ms=1)
    users.update_key(identities, BY, "ann", never_expires=True)
    seen.append(stamp_with("first-secret"))
    for _ in range(users.KEYS_MAX - 1):  # all of them change in one commit
        users.create_key(identities, BY, "ann", 1)
    minio_users.put_account(identities, BY, "ann", "first-secret", 1, is_enabled=False)
    assert len({*seen, stamp_with("first-secret")}) == 5


@pytest.mark.parametrize("is_shared", [True, False])
def test_policies_count_towards_the_size_of_the_cache_but_only_once(
    monkeypatch: pytest.MonkeyPatch, is_shared: bool
) -> None:
    monkeypatch.setattr(directory, "CACHED_MAX_BYTES", 256 << 10)
    metadata, names = Counting(), [f"user{number}" for number in range(10)]
    identities = Identities(metadata, IdentityKey(metadata, "text"), Principal("r" * 64, "root", "root-key"), {}, {})
    for name in names:
        users.create_user(identities, BY, name, 1)
        users.create_key(identities, BY, name, 1, key_id=f"{name}-key", secret="a-secret-key")
        policies.put_policy(identities, BY, name, long_policy(name), 1)
        attach_policy(identities, BY, User, name, names[0] if is_shared else name)
    assert all(identities.credential(f"{name}-key", 1.0) for name in names)
    before = metadata.reads
    assert identities.credential("user0-key", 1.0)
    assert (metadata.reads == before) == is_shared
