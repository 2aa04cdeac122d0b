"""Suspending a command with Ctrl-Z does not block the writes of a server that uses the same database."""

from __future__ import annotations

from pathlib import Path

from tests.conftest import StartServer
from tests.system.reliability.commands.suspension_checks import (
    COMMAND,
    is_free_when_stopped,
    write_beside_a_stopped_move,
)


def test_suspended_command_releases_the_write_lock_before_stopping(tmp_path: Path) -> None:
    assert is_free_when_stopped(COMMAND, tmp_path / "metadata.db")


def test_suspended_command_keeps_the_write_lock_without_the_deferral(tmp_path: Path) -> None:
    program = COMMAND.replace("with deferring_suspend(store):", "if True:")
    assert not is_free_when_stopped(program, tmp_path / "metadata.db")


def test_suspended_move_bucket_never_blocks_server_writes(start_server: StartServer, tmp_path: Path) -> None:
    write_beside_a_stopped_move(start_server, tmp_path)
