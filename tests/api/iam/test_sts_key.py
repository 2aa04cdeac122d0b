"""Changing the configured secret that protects the identity key, which encrypts users' secrets and session tokens."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.api.iam.conftest import OTHER_SECRET_KEY, Account, code_of
from tests.support.launchers import Configured, refusal_at_start
from tests.support.servers import ACCESS_KEY, SECRET_KEY, boto_client
from tests.support.waiting import eventually

Start = Callable[..., "Server"]


class Server(Configured):
    """A server whose secrets are in its configuration file, so that a reload can change them."""

    def environment(self) -> dict[str, str]:
        found = super().environment()
        del found["BLEEPSTORE_AUTH_SECRET_KEY"]
        return found

    def configure(self, secret_key: str = SECRET_KEY, **more: str) -> None:  # type: ignore[override]
        self.secret_key = secret_key
        self.file.write_text(json.dumps({"auth": {"secret_key": secret_key, **more}}))

    @property
    def account(self) -> Account:
        return Account(self, Account(self, None).client(ACCESS_KEY, self.secret_key))


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    server = Server(tmp_path / "data", workers=2)

    def begin(**settings: str) -> Server:
        server.configure(**settings)
        server.start()
        return server

    yield begin
    server.kill9()


@pytest.mark.full
def test_a_changed_secret_key_needs_the_former_one_for_one_start(start: Start) -> None:
    server = start()
    user = server.account.user("AmazonS3FullAccess")
    session = server.account.client(*user.keys, "sts").get_session_token()["Credentials"]
    server.kill9()
    server.configure(OTHER_SECRET_KEY)
    assert "Set auth.former_identity_key to the old value" in refusal_at_start(server)
    server.configure(OTHER_SECRET_KEY, former_identity_key="neither-of-them")
    assert "Set auth.former_identity_key to the old value" in refusal_at_start(server)
    server.configure(OTHER_SECRET_KEY, former_identity_key=SECRET_KEY)
    server.start()
    user.s3.list_buckets()
    server.kill9()
    server.configure(OTHER_SECRET_KEY, identity_key="a-text-of-its-own", former_identity_key=OTHER_SECRET_KEY)
    server.start()
    server.kill9()
    server.configure("a-third-secret-key-0123456789", identity_key="a-text-of-its-own")
    server.start()
    user.s3.list_buckets()
    s3 = boto_client(server.endpoint, session["AccessKeyId"], session["SecretAccessKey"])
    s3._request_signer._credentials.token = session["SessionToken"]
    s3.list_buckets()


@pytest.mark.full
def test_secret_key_can_change_freely_when_no_access_keys_are_stored(start: Start) -> None:
    server = start()
    session = server.account.client(ACCESS_KEY, SECRET_KEY, "sts").get_session_token()["Credentials"]
    server.kill9()
    server.configure(OTHER_SECRET_KEY)
    server.start()
    s3 = boto_client(server.endpoint, session["AccessKeyId"], session["SecretAccessKey"])
    s3._request_signer._credentials.token = session["SessionToken"]
    assert code_of(s3.list_buckets) == "InvalidToken"
    server.account.user("AmazonS3FullAccess").s3.list_buckets()


@pytest.mark.full
def test_stored_access_keys_survive_a_reload_with_a_new_secret_key(start: Start) -> None:
    server = start()
    user = server.account.user("AmazonS3FullAccess")
    for secret_key in (OTHER_SECRET_KEY, "a-third-secret-key-0123456789"):
        server.configure(secret_key)
        server.reload()
        for _ in range(10):  # repeat to reach both workers
            user.s3.list_buckets()
        later = server.account.user("AmazonS3FullAccess")
        later.s3.list_buckets()
    assert "reload.needs_restart" not in server.log()
    server.kill9()
    server.start()
    user.s3.list_buckets()
    later.s3.list_buckets()


@pytest.mark.full
@pytest.mark.needs_sqlite
def test_reload_is_rejected_if_another_server_has_rotated_the_secret(start: Start) -> None:
    """The running workers have the identity key, but new workers could not decrypt it.

    Fails if a reload does not test the configured secret.
    """
    server = start()
    user = server.account.user("AmazonS3FullAccess")
    metadata = SqliteStore.from_path(server.data_dir / "metadata.db")
    metadata.open()
    IdentityKey(metadata, OTHER_SECRET_KEY, SECRET_KEY).check()  # simulate another server starting with a new secret
    metadata.close()
    assert "configure that value on this server too" in server.refuse_reload()
    server.configure(OTHER_SECRET_KEY)
    server.reload()
    user.s3.list_buckets()


@pytest.mark.full
def test_race_to_create_the_identity_key_loses_no_access_key(start: Start) -> None:
    """Workers create the identity key on first use. Only one of them may win that race, and no secret may be lost."""
    server = start()
    account = server.account
    clients = [account.client(ACCESS_KEY, SECRET_KEY) for _ in range(12)]

    def create(number: int) -> tuple[str, str]:
        clients[number].create_user(UserName=f"user-{number}")
        key = clients[number].create_access_key(UserName=f"user-{number}")["AccessKey"]
        return key["AccessKeyId"], key["SecretAccessKey"]

    with ThreadPoolExecutor(len(clients)) as pool:
        keys = list(pool.map(create, range(len(clients))))
    server.restart()
    for pair in keys:
        assert account.client(*pair, "sts").get_caller_identity()["Account"]


@pytest.mark.full
def test_workers_preload_cryptography_only_if_access_keys_are_stored(start: Start) -> None:
    server = start()
    assert not any(has_cryptography(pid) for pid in server.worker_pids())
    user = server.account.user("AmazonS3FullAccess")
    server.restart()
    assert eventually(lambda: all(has_cryptography(pid) for pid in server.worker_pids()))
    user.s3.list_buckets()


def has_cryptography(pid: int) -> bool:
    return "cryptography" in Path(f"/proc/{pid}/maps").read_text()
