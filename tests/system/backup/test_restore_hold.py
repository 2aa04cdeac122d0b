"""A restored store acts outside itself only after `confirm-restore`."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from tests.api.s3 import notified
from tests.conftest import StartServer
from tests.support import engines
from tests.support.backups import snapshots
from tests.support.commands import admin_request, administered, command
from tests.support.jobs import Jobs, generated, outcome
from tests.support.replication import Site, keys, settings, status_of, wait_for_status
from tests.support.servers import RunningServer, with_own_place
from tests.support.waiting import wait_until
from tests.support.webhooks import Receiver
from tests.system.reliability.counting import samples, scrape


def is_held(server: RunningServer) -> bool:
    found = admin_request(server, "GET", "status")["is_restore_unconfirmed"]
    assert samples(scrape(server), "bleepstore_restore_unconfirmed")[()] == found
    return bool(found)


@pytest.mark.parametrize(
    ("load", "engine"), [("restore", "sqlite"), ("import", "sqlite"), ("restore", "postgres"), ("restore", "raft")]
)
def test_replicas_events_and_backups_wait_for_the_confirmation(
    start_server: StartServer, tmp_path: Path, load: str, engine: str
) -> None:
    repository, export = tmp_path / "backups", tmp_path / "export"
    with Receiver() as receiver, engines.running(engine, tmp_path) as chosen:
        real = Site(start_server(environ=settings(**notified.webhooks(primary=receiver))))
        far = Site(start_server(data_dir=tmp_path / "far", environ=settings()))
        source, replica = real.pair(far)
        notified.configure(real.s3, source, notified.rule(arn=notified.MINIO_ARN))
        command(real.server, "backup", repository)
        command(real.server, "export", "--with-secrets", export)
        real.server.kill9()
        made = snapshots(repository)

        schedule = {"BLEEPSTORE_BACKUP_REPOSITORY": str(repository), "BLEEPSTORE_BACKUP_EVERY_S": "1"}
        environ = real.server.environ | with_own_place(chosen, "drill") | schedule
        drill = RunningServer(tmp_path / "drill", environ=environ)
        saved = repository if load == "restore" else export
        said = command(drill, load, saved, "--data-dir", drill.data_dir)[0]
        (printed,) = re.findall(r"`bleepstore (confirm-restore --data-dir .*?)`", said)

        drill = start_server(data_dir=drill.data_dir, environ=environ)
        s3 = drill.client()
        s3.put_object(Bucket=source, Key="k", Body=b"test")
        notified.configure(s3, source, notified.rule(), notified.rule(notified.REMOVED))  # would send a test event
        wait_until(lambda: drill.log().count("feed.held") >= 2 and "backup.held" in drill.log(), "all three to wait")
        wait_until(lambda: "confirm-restore" in command(drill, "admin", "feed", "status")[0], "the reason")
        assert is_held(drill)
        assert "confirm-restore" in command(drill, "admin", "status")[0]
        job = Jobs(drill).run(
            {"S3ReplicateObject": {}}, ManifestGenerator=generated(source, EligibleForReplication=True)
        )
        assert outcome(job) == ("Complete", 0, 1)
        assert status_of(s3, source, "k") == "PENDING"
        assert (keys(far.s3, replica), receiver.requests, snapshots(repository)) == ([], [], made)

        assert "released" in command(drill, *shlex.split(printed))[0]
        wait_for_status(s3, source, "k", "COMPLETED")
        assert far.s3.get_object(Bucket=replica, Key="k")["Body"].read() == b"test"
        notified.messages(receiver, source, 1)
        wait_until(lambda: len(snapshots(repository)) > len(made), "a scheduled backup")
        assert not is_held(drill)
        assert "nothing was changed" in command(drill, "confirm-restore")[0]
        drill.kill9()


def test_only_an_unconfirmed_restore_or_import_starts_the_hold(start_server: StartServer, tmp_path: Path) -> None:
    def was_held(server: RunningServer) -> bool:
        return "released" in command(server, "confirm-restore")[0]

    real = start_server()
    real.client().create_bucket(Bucket="kept")
    command(real, "backup", tmp_path / "first")
    command(real, "export", tmp_path / "export")
    real.kill9()
    assert "kept was there already" in command(real, "import", tmp_path / "export", status=1)[1]
    assert not was_held(real)
    command(real, "import", "--replace", tmp_path / "export")
    assert was_held(real)
    command(real, "import", "--replace", tmp_path / "export")
    assert "released" in command(real, "import", "--confirm", tmp_path / "export", status=1)[0]

    held = RunningServer(tmp_path / "held")
    command(held, "restore", tmp_path / "first")
    command(held, "backup", tmp_path / "of-a-held-store")
    for load, saved in (("restore", "of-a-held-store"), ("import", "export")):
        confirmed = RunningServer(tmp_path / load)
        assert "confirm-restore" not in command(confirmed, load, tmp_path / saved, "--confirm")[0]
        assert not was_held(confirmed)


def test_safety_copies_go_on_and_keep_the_hold_as_it_was(start_server: StartServer, tmp_path: Path) -> None:
    real = start_server()
    real.client().create_bucket(Bucket="kept")
    command(real, "backup", tmp_path / "backups")
    drill = RunningServer(tmp_path / "drill")
    command(drill, "restore", tmp_path / "backups")
    drill = start_server(data_dir=drill.data_dir, environ=administered(BLEEPSTORE_BACKUP_SAFETY_COPY_EVERY_S="1"))

    def copies() -> list[Path]:
        return sorted(drill.data_dir.glob("safety-copies/0*.db"))

    def restores_held(copy: Path, name: str) -> bool:
        other = RunningServer(tmp_path / name)
        is_announced = "confirm-restore" in command(other, "restore", "--metadata-only", copy)[0]
        assert ("released" in command(other, "confirm-restore")[0]) == is_announced
        return is_announced

    before = wait_until(copies, "a safety copy")[-1]
    assert restores_held(before, "before")
    command(drill, "confirm-restore")
    wait_until(lambda: copies()[-1] != before, "a copy of the confirmed store")
    assert not restores_held(copies()[-1], "after")
