"""Configures the backups of a server, and inspects their repository."""

from __future__ import annotations

from pathlib import Path

from tests.support.commands import administered
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.waiting import wait_until

AWS_KEYS = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "AWS_DEFAULT_REGION": "us-east-1"}


def scheduled(repository: object, every_s: int = 1, **more: str) -> dict[str, str]:
    return administered(BLEEPSTORE_BACKUP_REPOSITORY=str(repository), BLEEPSTORE_BACKUP_EVERY_S=str(every_s), **more)


def wait_for(server: RunningServer, text: str, more: int = 1) -> None:
    seen = server.log().count(text)
    wait_until(lambda: server.log().count(text) >= seen + more, text)


def snapshots(repository: Path) -> list[str]:
    return sorted(each.parent.name for each in repository.glob("snapshots/*/manifest.json"))
