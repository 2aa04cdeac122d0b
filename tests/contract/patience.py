"""Lengthens the product's timeouts, so that a stalled machine does not fail tests that are not about timeouts."""

from __future__ import annotations

import inspect
from typing import Any

import pytest

from bleepstore import runtime
from bleepstore.metadata.engines import group_commit
from bleepstore.metadata.sqlite import connections, store as sqlite
from bleepstore.storage import probe as remote_probe
from bleepstore.storage.erasure import pool as erasure_pool
from bleepstore.storage.remote import credentials, part_memory, retry
from bleepstore.storage.sqlite import database as sqlite_file
from tests.support.waiting import NEVER_S


def lift_common_timeouts(patch: pytest.MonkeyPatch) -> None:
    """Lengthen the timeouts of the modules that do not depend on a vendor's package."""
    lift(patch, sqlite, "CHECK_WAIT_MAX_S")
    lift(patch, group_commit, "CHECK_MAX_S")
    lift(patch, connections, "OPEN_WAIT_MS")
    lift(patch, sqlite_file, "BUSY_WAIT_MS")
    lift(patch, erasure_pool, "REFRESH_WAIT_MAX_S", "WAIT_MAX_S")
    lift(patch, remote_probe, "WAIT_MAX_S")
    lift(patch, credentials, "RETRY_DELAY_S")
    for function in (
        sqlite.SqliteStore.__init__,
        runtime.SerialThread.submit,
        runtime.SerialThread.submit_all,
        part_memory.PartMemory.__init__,
    ):
        set_default(patch, function, "wait_max_s", NEVER_S)
    for function in (retry.Calls.run, retry.Attempts.__init__):
        set_default(patch, function, "deadline_s", NEVER_S)


def lift(patch: pytest.MonkeyPatch, module: object, *names: str) -> None:
    """Set these constants of a module to NEVER_S, converted to milliseconds for names that end in `_MS`."""
    for name in names:
        patch.setattr(module, name, NEVER_S * 1_000 if name.endswith("_MS") else NEVER_S)


def set_default(patch: pytest.MonkeyPatch, function: Any, name: str, value: object) -> None:
    """Change a parameter's default. Defaults are bound at import, so patching the constant would have no effect."""
    if name in (function.__kwdefaults__ or {}):
        patch.setitem(function.__kwdefaults__, name, value)
        return
    names = inspect.getfullargspec(function).args
    defaults = list(function.__defaults__)
    defaults[names.index(name) - len(names)] = value
    patch.setattr(function, "__defaults__", tuple(defaults))
