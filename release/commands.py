"""Runs the programs that a release is built with."""

from __future__ import annotations

import os
import shlex
import subprocess
from pathlib import Path


class Failed(Exception):
    """The release cannot be built. The message tells the user why."""


def run(*command: str | Path, cwd: Path, **environ: str) -> None:
    """Run a program, and show its output. Raises: Failed."""
    _run(command, cwd, environ, None)


def output_of(*command: str | Path, cwd: Path) -> str:
    """Run a program, and return its standard output. Raises: Failed."""
    return _run(command, cwd, {}, subprocess.PIPE).rstrip()


def _run(command: tuple[str | Path, ...], cwd: Path, environ: dict[str, str], stdout: int | None) -> str:
    done = subprocess.run(
        command, cwd=cwd, env=os.environ | environ, stdin=subprocess.DEVNULL, stdout=stdout, text=True, check=False
    )
    if done.returncode:
        raise Failed(f"`{shlex.join(map(str, command))}` ended with status {done.returncode}.")
    return done.stdout or ""
