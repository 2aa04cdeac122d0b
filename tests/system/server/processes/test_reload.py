"""Tests for SIGHUP: the configuration is reloaded, and users are added and removed without a restart."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest

from tests.support.launchers import Configured, answer_to
from tests.support.servers import boto_client
from tests.support.waiting import eventually
from tests.system.server.certificates import self_signed
from tests.system.server.processes.reloading import KINDS, Start, start
from tests.system.server.wire import Wire

__all__ = ["start"]  # a fixture


@pytest.mark.full
@pytest.mark.parametrize("kind", KINDS)
def test_reload_adds_and_removes_users(start: Start, kind: type[Configured]) -> None:
    server = start("ann", "bob", kind=kind, workers=2)
    server.client().create_bucket(Bucket="kept")
    assert [server.answer(user) for user in ("ann", "bob", "eve")] == ["", "", "InvalidAccessKeyId"]
    server.configure("bob", "eve")
    server.reload()
    for _ in range(4):  # repeated to reach every worker
        assert [server.answer(user) for user in ("ann", "bob", "eve")] == ["InvalidAccessKeyId", "", ""]
    assert [bucket["Name"] for bucket in server.client().list_buckets()["Buckets"]] == ["kept"]


class WithEnvFile(Configured):
    """A server whose MINIO_CONFIG_ENV_FILE is the file "env" next to its configuration file."""

    def environment(self) -> dict[str, str]:
        return super().environment() | {"MINIO_CONFIG_ENV_FILE": str(self.file.with_name("env"))}


@pytest.mark.full
def test_reload_accepts_a_new_minio_env_file_but_rejects_its_removal(start: Start) -> None:
    server = start("ann", kind=WithEnvFile)
    server.reload()
    file = server.file.with_name("env")
    file.write_text("MINIO_API_CORS_ALLOW_ORIGIN=https://app.example.com\n")
    server.reload()
    file.unlink()
    assert "MINIO_CONFIG_ENV_FILE" in server.refuse_reload()


@pytest.mark.full
def test_reload_rejects_a_file_that_has_lost_the_secret_key(start: Start) -> None:
    class WithoutKeys(Configured):
        def environment(self) -> dict[str, str]:
            return {name: value for name, value in super().environment().items() if "_KEY" not in name}

        def configure(self, *users: str, more: str = "") -> None:
            self.file.write_text(f"auth: {{access_key: {self.access_key}, secret_key: {self.secret_key}}}")

    server = start(kind=WithoutKeys)
    server.file.write_text("")
    assert "well-known default" in server.refuse_reload()
    assert server.client().list_buckets()["Buckets"] == []


@pytest.mark.full
def test_upload_in_progress_completes_across_a_reload(start: Start) -> None:
    server = start("ann")
    client = server.client_of("ann")
    client.create_bucket(Bucket="slow")
    signer = boto_client(server.endpoint, "ann-key", "ann-secret-0123456789", signature_version="s3v4")
    url = signer.generate_presigned_url("put_object", Params={"Bucket": "slow", "Key": "k"})
    before = server.worker_pids()
    head = f"PUT {url.removeprefix(server.endpoint)} HTTP/1.1\r\nHost: {server.host}:{server.port}\r\n"
    with Wire(server.port) as wire:
        wire.send(f"{head}Content-Length: 2000000\r\nExpect: 100-continue\r\n\r\n".encode())
        assert wire.answer("PUT").status == 100  # the old worker has started on the request
        wire.send(bytes(1_000_000))
        server.configure("bob")
        os.kill(server.pid, signal.SIGHUP)
        assert eventually(lambda: server.answer("bob") == "")
        assert set(before) <= set(server.worker_pids()), "the old worker waits for its request"
        wire.send(bytes(1_000_000))
        assert wire.answer("PUT").status == 200
    assert eventually(lambda: not set(before) & set(server.worker_pids()))


@pytest.mark.full
def test_an_open_connection_does_not_keep_a_removed_key_alive(start: Start) -> None:
    """The worker that knows the key exits, which closes the client's keep-alive connections."""
    server = start("ann")
    client = server.client_of("ann")
    client.list_buckets()
    server.configure("bob")
    os.kill(server.pid, signal.SIGHUP)
    assert eventually(lambda: answer_to(client) == "InvalidAccessKeyId")


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.full
def test_reload_with_an_invalid_file_keeps_the_old_configuration(start: Start, kind: type[Configured]) -> None:
    server, user = start("ann", kind=kind), "ann"
    for text, reason, successor in (
        ("auth: {users: [{name: ann", "is not valid YAML", "bob"),
        ("auth: {users: [{name: ann, access_key: ann-key}]}", "secret_key is missing", "eve"),
        ("storage: {backend: s4}\nserver: {prot: 1}", "did you mean server.port?", "ann"),
    ):
        server.file.write_text(text)
        assert reason in server.refuse_reload()
        assert server.answer(user) == ""
        server.configure(successor)
        server.reload()
        assert server.answer(user) == "InvalidAccessKeyId"
        user = successor


@pytest.mark.full
def test_reload_with_a_broken_certificate_keeps_the_old_configuration(start: Start, tmp_path: Path) -> None:
    both = self_signed(tmp_path)
    server = start("ann")
    server.configure("bob", more=f"server: {{tls: {{cert_file: {both}, key_file: {server.file}}}}}")
    assert "do not work together" in server.refuse_reload()
    assert server.answer("ann") == ""


@pytest.mark.full
@pytest.mark.parametrize("kind", KINDS)
def test_reload_does_not_change_the_data_location(start: Start, kind: type[Configured], tmp_path: Path) -> None:
    """A new data location must be locked and recovered first, which only happens at start-up."""
    server = start("ann", kind=kind)
    server.client().create_bucket(Bucket="kept")
    place = f"metadata: {{sqlite: {{path: {tmp_path}/other/metadata.db}}}}"
    server.configure("bob", more=place)
    server.reload()
    assert [bucket["Name"] for bucket in server.client().list_buckets()["Buckets"]] == ["kept"]
    assert server.answer("bob") == ""
    assert "reload.needs_restart settings=metadata.sqlite.path" in server.log()
    assert not (tmp_path / "other").exists()
