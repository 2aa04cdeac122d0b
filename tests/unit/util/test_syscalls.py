"""Calls whose names exist, but which the kernel refuses. tests/packaging/pythons covers the names that are missing."""

from __future__ import annotations

import errno
import fcntl
import os
import runpy
import socket
import sys
from contextlib import closing
from pathlib import Path

import apsw
import pytest

from bleepstore.metadata.sqlite.connections import open_writer
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.storage.sqlite.backend import SqliteStorage
from bleepstore.util import page_cache, syscalls


def failing(number):
    def call(*_):
        raise OSError(number, os.strerror(number))

    return call


@pytest.fixture
def on_macos(monkeypatch):
    """The module's functions as they are chosen on macOS."""
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", "darwin")
        patch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
        return runpy.run_path(syscalls.__file__)


@pytest.mark.parametrize("number", [errno.ENOSYS, errno.EOPNOTSUPP, errno.EINVAL])
def test_a_refused_call_falls_back(monkeypatch, number):
    for name in ("memfd_create", "posix_fallocate", "posix_fadvise", "sendfile", "sched_getaffinity"):
        monkeypatch.setattr(os, name, failing(number), raising=False)
    assert syscalls.usable_cpus() == os.cpu_count()
    ours, theirs = socket.socketpair()
    with ours, theirs, syscalls.reopenable_file("test") as (file, path):
        os.pwrite(fd := file.fileno(), b"kept", 0)
        syscalls.reserve(fd, 2, 300_002)
        os.pwrite(fd, b"K", 0)
        assert Path(path).read_bytes() == b"Kept" + bytes(300_000)
        syscalls.advise_sequential(fd)
        assert [syscalls.sendfile(ours.fileno(), fd, offset, 3) for offset in (1, 300_004)] == [3, 0]
        assert theirs.recv(9) == b"ept"


@pytest.mark.parametrize("name", ["fsync", "fdatasync"])
def test_a_weaker_sync_replaces_an_unsupported_one_but_never_a_failed_one(monkeypatch, on_macos, name):
    monkeypatch.setattr(os, "fsync", (synced := []).append)
    monkeypatch.setattr(fcntl, "fcntl", failing(errno.EIO))
    with pytest.raises(OSError, match="Input/output"):
        on_macos[name](7)
    monkeypatch.setattr(fcntl, "fcntl", failing(errno.ENOTSUP))
    on_macos[name](8)
    assert synced == [8]


@pytest.mark.parametrize("given", [{}, {"HTTPS_PROXY": "http://127.0.0.1:1"}])
def test_workers_on_macos_use_only_the_proxies_in_the_environment(monkeypatch, on_macos, given):
    monkeypatch.setattr("resource.setrlimit", failing(errno.EINVAL))
    with monkeypatch.context() as patch:
        patch.setattr(os, "environ", environ := dict(given))
        on_macos["prepare_to_fork"]()
    assert environ == (given or {"no_proxy": "*"})


def test_sqlite_would_flush_the_drive_on_macos(monkeypatch, tmp_path):
    migrate(path := str(tmp_path / "metadata.db"))
    monkeypatch.setattr(apsw, "connection_hooks", [(opened := []).append])
    with closing(open_writer(path, "full")), closing(SqliteStorage(f"{tmp_path}/blobs.db", reserve_bytes=0)) as storage:
        storage.open()
        settings = {(Path(each.filename).name, each.pragma("fullfsync")) for each in opened if each}
    assert settings == {("metadata.db", 1), ("blobs.db", 1)}


def test_a_python_without_rwf_nowait_reads_from_the_page_cache_through_the_c_library(monkeypatch, tmp_path):
    monkeypatch.delattr(os, "RWF_NOWAIT", raising=False)
    read_cached = runpy.run_path(page_cache.__file__)["read_cached"]
    (path := tmp_path / "file").write_bytes(b"0123456789")
    first, second = bytearray(3), bytearray(9)
    with path.open("rb") as file:
        assert read_cached(file.fileno(), (first, bytearray(), memoryview(second)[2:]), 1) == 9
    assert (first, second) == (b"123", b"\0\0" + b"456789\0")
    with pytest.raises(OSError, match=os.strerror(errno.EBADF)) as caught:
        read_cached(-1, (first,), 0)
    first.extend(caught.typename.encode())  # the traceback does not pin the buffer


@pytest.mark.skipif(sys.platform != "linux", reason="the option has another number elsewhere")
def test_the_send_queue_is_limited_even_if_python_lacks_the_options_name(monkeypatch) -> None:
    monkeypatch.delattr(socket, "TCP_NOTSENT_LOWAT", raising=False)
    with socket.socket() as sock:
        runpy.run_path(syscalls.__file__)["limit_unsent"](sock, 4_096)
        assert sock.getsockopt(socket.IPPROTO_TCP, 25) == 4_096
