"""Runs one of this package's modules in a new interpreter."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NoReturn

from bleepstore.util.syscalls import IS_MACOS

_NEEDED_VARIABLES: Final = ("LD_LIBRARY_PATH", "PYTHONHOME", "PYTHONDONTWRITEBYTECODE", "PYTHONPYCACHEPREFIX")


def start_module(name: str, *arguments: str, environ: Mapping[str, str], **options: Any) -> subprocess.Popen[bytes]:
    """Start `python -m name` with this process's import path, which gunicorn.conf.py may have extended."""
    return subprocess.Popen(_command(name, *arguments), env=_with_import_path(environ), **options)


def exec_module(name: str, *arguments: str) -> NoReturn:
    """Replace this process with `python -m name`. Raises: OSError."""
    os.execve(sys.executable, _command(name, *arguments), _with_import_path(os.environ))  # noqa: S606  no shell


def bare_environ() -> dict[str, str]:
    """Return only the variables that the interpreter needs. The others may contain credentials."""
    return {name: os.environ[name] for name in _NEEDED_VARIABLES if name in os.environ}


def confine(heap_bytes: int) -> None:
    """Let the calling process, which is about to parse a user's object, allocate only `heap_bytes` more."""
    import resource  # only child processes need it

    with suppress(OSError, ValueError):  # there is no /proc, or the server itself has a lower limit
        # What the libraries have reserved so far does not count, because it may include a stack for every CPU.
        heap_bytes += _data_bytes()
        resource.setrlimit(resource.RLIMIT_DATA, (heap_bytes, heap_bytes))
    # A core dump would put plaintext on a disk. The filter also covers dumps to a program, which ignore the limit.
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(OSError):
        Path("/proc/self/coredump_filter").write_text("0")
    offer_to_oom_killer()


def offer_to_oom_killer() -> None:
    """If the machine runs out of memory, have the kernel kill the calling process and not a worker."""
    with suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000")


def heap_size_bytes() -> int:
    """Return the memory that `confine` limits. Without /proc, return the largest resident size so far."""
    import resource

    try:
        return _data_bytes()
    except OSError:
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if IS_MACOS else 1_024)


def _command(name: str, *arguments: str) -> list[str]:
    return [sys.executable, "-P", "-m", name, *arguments]


def _with_import_path(environ: Mapping[str, str]) -> dict[str, str]:
    return {**environ, "PYTHONPATH": os.pathsep.join(sys.path)}


def _data_bytes() -> int:
    return int(Path("/proc/self/statm").read_bytes().split()[5]) * os.sysconf("SC_PAGE_SIZE")
