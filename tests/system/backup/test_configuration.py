"""What `backup` and `restore` take from the server's configuration."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.backups import AWS_KEYS
from tests.support.commands import administered, command
from tests.support.servers import RunningServer

PLACE = "s3://backups/store"


def test_the_commands_use_the_endpoint_of_the_configured_repository(start_server: StartServer, tmp_path: Path) -> None:
    service, server = start_server(data_dir=tmp_path / "service"), start_server()
    service.client().create_bucket(Bucket="backups")
    default = start_server(data_dir=tmp_path / "default").endpoint  # stands in for AWS, and has no such bucket
    settings = AWS_KEYS | {
        "AWS_ENDPOINT_URL": default,
        "BLEEPSTORE_BACKUP_REPOSITORY": PLACE,
        "BLEEPSTORE_BACKUP_ENDPOINT_URL": service.endpoint,
    }
    assert f"{PLACE} at {service.endpoint}" in command(server, "restore", "--verify", PLACE, status=1, **settings)[1]
    command(server, "backup", PLACE, **settings)
    command(server, "backup", "--list", f"{PLACE}/", **settings)
    command(RunningServer(tmp_path / "restored"), "restore", PLACE, **settings)
    assert f"at {default}" in command(server, "backup", "s3://other/store", status=1, **settings)[1]
    assert f"at {default}" in command(server, "backup", PLACE, "--endpoint-url", default, status=1, **settings)[1]


@pytest.mark.parametrize("flags", [(), ("--metadata-only",)])
def test_restore_checks_the_identity_key_before_it_writes(
    start_server: StartServer, tmp_path: Path, flags: tuple[str, ...]
) -> None:
    secret, repository = "the-identity-key-0123456789", tmp_path / "backups"
    server = start_server(environ=administered(BLEEPSTORE_AUTH_IDENTITY_KEY=secret))
    command(server, "admin", "users", "add", "ann")
    command(server, "admin", "keys", "add", "ann")
    server.client().create_bucket(Bucket="kept")
    server.client().put_object(Bucket="kept", Key="large", Body=b"x" * 200_000)
    command(server, "backup", repository)

    restored = RunningServer(tmp_path / "restored")
    (leftover := restored.data_dir / "restore-trial-of-a-killed-run").mkdir(parents=True)
    (leftover / "metadata.db").touch()
    assert "--without-identity-key" in command(restored, "restore", repository, *flags, status=1)[1]
    assert [each.name for each in restored.data_dir.rglob("*") if each.is_file() and "lock" not in each.name] == []
    command(restored, "restore", repository, *flags, BLEEPSTORE_AUTH_FORMER_IDENTITY_KEY=secret)

    if not flags:
        lost = RunningServer(tmp_path / "lost")
        assert "reset-identity-key" in command(lost, "restore", repository, "--without-identity-key")[1]
        command(lost, "reset-identity-key")
        s3 = start_server(data_dir=lost.data_dir).client()
        assert s3.get_object(Bucket="kept", Key="large")["Body"].read() == b"x" * 200_000
