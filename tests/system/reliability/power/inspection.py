"""Inspects a disk state after a power cut with the current code: runs recovery, reads every object, and runs fsck."""

from __future__ import annotations

import hashlib
import os
import shutil
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from random import Random

import apsw

from bleepstore import build_store
from bleepstore.config import load_config
from bleepstore.core.maintenance.fsck import Severity, fsck
from bleepstore.core.objects.read import chunks, open_content
from bleepstore.core.store import Store
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.server.recovery import run_recovery
from bleepstore.storage.base import MAIN
from tests.system.reliability.power.load import Target

MAPPED = ("-shm", ".slots")  # memory-mapped and never synced, so they may contain anything
UNREAD = (".ballast",)

Complain = Callable[[Target, str | None], str | None]


def lay_down(directory: Path, content: Iterable[tuple[str, bytes | None]], random: Random) -> None:
    """Recreate a directory with the contents that a power cut left on the simulated disk."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir()
    for name, data in content:
        path = os.path.join(directory, name)
        if data is None:
            os.mkdir(path)
        elif name.endswith(MAPPED):
            _write(path, random.randbytes(32_768))
        elif not name.endswith(UNREAD):
            _write(path, data)


def complaints(
    directory: Path, settings: Mapping[str, str], targets: Iterable[Target], complain: Complain
) -> list[str]:
    """Start a store on `directory`, and return a message for each problem.

    `complain` receives each target and the digest of its bytes, and returns a message if they are wrong.
    """
    environ = {"BLEEPSTORE_AUTH_ACCESS_KEY": "power-access", "BLEEPSTORE_AUTH_SECRET_KEY": "power-secret-0123456789"}
    config = load_config({"data_dir": str(directory), **settings}, environ)
    run_recovery(config)
    store = build_store(config)
    store.metadata.open()
    try:
        store.storage.open()
        try:
            found = [_complaint(store, target, complain) for target in targets]
            report = fsck(store, verify_bytes=False)
            doubts = [store.ownership.why_suspended(MAIN)]
        finally:
            store.storage.close()
    finally:
        store.metadata.close()
    wrong = [sentence for sentence in found if sentence is not None]
    wrong += [f"nothing may be deleted: {doubt}" for doubt in doubts if doubt]
    wrong += [f"fsck: {each}" for each in report.findings if each.severity is Severity.ERROR]
    return wrong + [sentence for path in sorted(directory.glob("*.db")) for sentence in _damages(path)]


def _complaint(store: Store, target: Target, complain: Complain) -> str | None:
    try:
        return complain(target, _sha256(store, target))
    except S3Error as error:
        return f"{target} cannot be read: {error}"


def _sha256(store: Store, target: Target) -> str | None:
    """Return the SHA-256 of an object, read as a GET would read it, or None if it is absent. Raises: BlobMissing."""
    try:
        version = store.metadata.look_up(*target, inline=True).version
    except NoSuchBucket:
        return None
    if version is None or version.is_delete_marker:
        return None
    digest = hashlib.sha256()
    body = chunks(open_content(store, version, 0, version.size_bytes))
    try:
        for chunk in body:
            digest.update(chunk)
    finally:
        body.close()
    return digest.hexdigest()


def _damages(path: Path) -> list[str]:
    connection = apsw.Connection(str(path))
    try:
        answers = [row[0] for row in connection.execute("PRAGMA integrity_check")]
    finally:
        connection.close()
    return [] if answers == ["ok"] else [f"{path.name}: {answer}" for answer in answers]


def _write(path: str, data: bytes) -> None:
    with open(path, "wb") as file:
        file.write(data)
