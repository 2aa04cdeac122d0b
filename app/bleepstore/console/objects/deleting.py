"""Deletes the selected objects, or all of their versions."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby, islice
from operator import attrgetter
from typing import Final

from bleepstore.console import gateway, xml
from bleepstore.console.errors import Failure
from bleepstore.console.objects import locks
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.progress import PROBLEMS_MAX, Progress
from bleepstore.console.objects.selection import Selected

DELETE_KEYS: Final = 500  # in one step


def delete_some(bucket: str, remaining: Iterator[Selected], progress: Progress) -> bool:
    """Delete the next keys, and return whether more may follow. A step never ends among the versions of one key.

    A key's current version goes last, and stays if an older one does. Otherwise a locked version would become current.
    """
    current: list[Selected] = []
    kept: set[str] = set()

    def delete(batch: list[Selected]) -> None:
        # S3 reports success for a missing key, and would add a delete marker. Only a listed key is known to exist.
        present = [each for each in batch if each.size_bytes is not None or not Address(bucket, each.key).is_gone()]
        problems = list(_delete(bucket, present))
        progress.gone += len(batch) - len(present)
        progress.succeeded += len(present) - len(problems)
        for address, message in problems:
            progress.fail(address.key, locks.explained(address, message) if progress.failed < PROBLEMS_MAX else message)
            kept.add(address.key)

    keys = groupby(remaining, attrgetter("key"))
    wanted = (each for _, same in islice(keys, DELETE_KEYS) for each in same)
    while batch := list(islice(wanted, DELETE_KEYS)):
        current += [each for each in batch if each.is_current]
        delete([each for each in batch if not each.is_current])
        progress.after = batch[-1].key
    for key in sorted(kept):
        progress.fail(key, "The current version is kept, so that an older one does not take its place.")
    delete([each for each in current if each.key not in kept])
    return next(keys, None) is not None


def _delete(bucket: str, batch: list[Selected]) -> Iterator[tuple[Address, str]]:
    """Yield the address and the reason for each deletion that fails. XML cannot carry every key."""
    if listed := [{"Key": each.key, "VersionId": each.version} for each in batch if each.key.isprintable()]:
        result = gateway.s3(
            "POST", gateway.target(bucket, None, {"delete": ""}), xml.build("Delete", Quiet="true", Object=listed)
        )
        for error in result.document.iter("Error"):
            yield Address(bucket, error.findtext("Key", ""), error.findtext("VersionId")), error.findtext("Message", "")
    for address in (Address(bucket, each.key, each.version) for each in batch if not each.key.isprintable()):
        try:
            gateway.s3("DELETE", address.target())
        except Failure as failure:
            yield address, failure.message
