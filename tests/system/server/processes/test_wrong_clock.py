"""R-20: tests for a server whose wall clock jumps, and for the command that shows and corrects the store's clock."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from bleepstore.cli import main
from bleepstore.core.clock.store_clock import Reading, advanced, dumped
from bleepstore.metadata.properties import CLOCK
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.api.s3 import raw
from tests.conftest import StartServer
from tests.system.server.clocked import TEN_MINUTES_S, Clock


def test_clock_jump_neither_expires_retention_nor_backdates_objects(start_server: StartServer, tmp_path: Path) -> None:
    """The test fails if `build_store` gives the store the plain wall clock."""
    clock = Clock(tmp_path)
    server = start_server(**clock.fields)
    s3 = server.client()
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    began = datetime.now(UTC)
    until = began + timedelta(seconds=TEN_MINUTES_S - 2)
    version = s3.put_object(
        Bucket="locked", Key="k", Body=b"k", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until
    )["VersionId"]
    clock.jump(TEN_MINUTES_S)
    explained = r"protected by object lock.* \d+ s behind the server's clock"
    with pytest.raises(ClientError, match=explained):
        s3.delete_object(Bucket="locked", Key="k", VersionId=version)
    with pytest.raises(ClientError, match=explained):
        s3.put_object_retention(Bucket="locked", Key="k", VersionId=version, Retention={})
    (error,) = s3.delete_objects(Bucket="locked", Delete={"Objects": [{"Key": "k", "VersionId": version}]})["Errors"]
    assert re.search(explained, error["Message"])
    scraped = raw.request(server, "GET", "/metrics", is_anonymous=True).body.decode()
    (difference,) = re.findall(r"^bleepstore_clock_difference_seconds (.*)", scraped, re.MULTILINE)
    assert float(difference) > TEN_MINUTES_S / 2
    clock.jump(-2 * TEN_MINUTES_S)
    s3.put_object(Bucket="locked", Key="late", Body=b"k")
    assert s3.head_object(Bucket="locked", Key="late")["LastModified"] > began - timedelta(seconds=TEN_MINUTES_S / 2)


@pytest.mark.ci
def test_forward_jump_of_a_trusted_clock_expires_retention(start_server: StartServer, tmp_path: Path) -> None:
    clock = Clock(tmp_path)
    s3 = start_server("--server.trust_clock", "true", **clock.fields).client()
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    until = datetime.now(UTC) + timedelta(seconds=TEN_MINUTES_S - 2)
    version = s3.put_object(
        Bucket="locked", Key="k", Body=b"k", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=until
    )["VersionId"]
    clock.jump(TEN_MINUTES_S)
    s3.delete_object(Bucket="locked", Key="k", VersionId=version)
    assert "Versions" not in s3.list_object_versions(Bucket="locked")


@pytest.mark.ci
def test_clock_command_reports_a_lagging_store_clock_and_accept_corrects_the_lag(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    metadata = SqliteStore.from_path(tmp_path / "metadata.db")
    metadata.migrate()
    metadata.open()
    assert metadata.put_note(CLOCK.name, dumped(advanced(None, Reading("the last boot", 5, 1_000_000_000_000))), None)
    metadata.close()
    (tmp_path / "objects").mkdir()
    command = ["clock", "--data-dir", str(tmp_path)]
    for _ in range(2):  # showing the clock changes nothing
        assert main(command) == 1
        shown = capsys.readouterr().out
        assert "2001-09-09T01:46:40Z  the store" in shown
        assert "bleepstore clock --accept" in shown
    assert main([*command, "--accept"]) == 0
    assert main(command) == 0
    assert "2001" not in capsys.readouterr().out
