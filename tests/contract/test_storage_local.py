"""Runs the storage contract on the local backend, and tests the failures that are specific to file systems."""

from __future__ import annotations

import errno
import fcntl
import os
import secrets
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from bleepstore.config import Config, Storage
from bleepstore.config.sections.storage import Local
from bleepstore.domain.errors import BlobMissing, InternalError, ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef, FileSpan
from bleepstore.storage.base import ObjectStorage
from bleepstore.storage.buffers import BUFFER_BYTES, SCARCE_ABOVE, Buffers
from bleepstore.storage.local.backend import LocalStorage
from bleepstore.storage.local.files import GIB, MIB, default_reserve_bytes
from bleepstore.util.page_cache import open_cached
from tests.contract.storage_contract import FAR_FUTURE_MS, SHORT, LastingStorageContract, move_away, put, read_all
from tests.support.components import require, require_root
from tests.support.disks import mount_tmpfs, unmount
from tests.support.process_tree import open_files

# A writer that never exits by itself. It reports its progress and waits to be killed.
WRITER = """
import signal, sys
from bleepstore.storage.local.backend import LocalStorage
storage = LocalStorage(sys.argv[1])
storage.open()
kept = storage.create()
kept.write(b"committed before the kill")
print(kept.commit(), flush=True)
storage.create(8 << 20).write(b"x" * 1_000_000)
storage.create().write(b"y")
print("ready", flush=True)
signal.pause()
"""


class TestLocalStorage(LastingStorageContract):
    @pytest.fixture(autouse=True)
    def _mounts(self) -> Iterator[None]:
        self.mounts: list[Path] = []
        yield
        for mount in self.mounts:
            unmount(mount)

    def make(self, place: Path) -> ObjectStorage:
        return LocalStorage(str(place / "objects"))

    def take_away(self, place: Path) -> Callable[[], object]:
        return move_away(place / "objects", leaves_mount_point=True)

    @pytest.mark.full  # only root may mount
    def test_a_full_back_end_refuses_and_recovers(self, tmp_path: Path) -> None:
        super().test_a_full_back_end_refuses_and_recovers(tmp_path)

    def make_full(self, place: Path) -> ObjectStorage:
        mount_tmpfs(place, "4m")
        self.mounts.append(place)
        storage = LocalStorage(str(place / "objects"), reserve_bytes=0)
        storage.open()
        return storage


@pytest.fixture
def root(tmp_path: Path) -> Path:
    return tmp_path / "objects"


@pytest.fixture
def local(root: Path) -> Iterator[LocalStorage]:
    storage = LocalStorage(str(root), reserve_bytes=0)
    storage.open()
    yield storage
    storage.close()


@pytest.fixture
def small_mount(tmp_path: Path) -> Iterator[Path]:
    mount_tmpfs(tmp_path, "8m")
    yield tmp_path
    unmount(tmp_path)


@pytest.fixture
def writer(root: Path) -> Iterator[subprocess.Popen[str]]:
    process = subprocess.Popen([sys.executable, "-c", WRITER, str(root)], stdout=subprocess.PIPE, text=True)
    yield process
    process.kill()
    process.wait()
    assert process.stdout is not None
    process.stdout.close()


def test_a_blob_is_stored_two_directories_deep_by_reference_prefix(local: LocalStorage, root: Path) -> None:
    ref = put(local, SHORT)
    assert len(ref) == 32
    assert (root / "blobs" / ref[0] / ref[1] / ref).read_bytes() == SHORT


def test_each_file_span_has_its_own_non_inheritable_descriptor(local: LocalStorage) -> None:
    ref = put(local, SHORT)
    spans = [local.read(ref, 3, 4) for _ in range(2)]
    assert [span for span in spans if isinstance(span, FileSpan)] == spans
    descriptors = {span.fd for span in spans if isinstance(span, FileSpan)}
    assert len(descriptors) == 2
    assert not any(os.get_inheritable(fd) for fd in descriptors)
    assert [read_all(span) for span in spans] == [SHORT[3:7]] * 2


def test_failed_and_abandoned_operations_leak_no_file_descriptors(local: LocalStorage) -> None:
    ref = put(local, SHORT)
    before = open_files()
    for start, length in ((0, 0), (0, 99), (99, None)):
        try:
            local.read(ref, start, length)
        except InternalError:
            pass
    with local.create() as writer:
        writer.write(SHORT)
    scan = local.scan(FAR_FUTURE_MS)
    next(scan)
    del scan
    local.check()
    local.clean_up()
    assert open_files() - before == set()


SIZES = (1, 4_095, 4_096, 4_097, MIB - 1, MIB, MIB + 1, MIB + 4_096, 5 * MIB + 4_097)


@pytest.mark.parametrize("size", SIZES)
def test_unaligned_sizes_are_stored_exactly_and_preallocation_is_released(
    local: LocalStorage, root: Path, size: int
) -> None:
    content = os.urandom(size)
    for hint in (None, size):
        ref = put(local, content, size_hint=hint)
        path = root / "blobs" / ref[0] / ref[1] / ref
        assert path.read_bytes() == content
        assert path.stat().st_blocks * 512 < size + 2 * 4_096 + MIB // 8, "what was set aside is given back"


def test_writes_use_direct_io_where_supported(local: LocalStorage, root: Path) -> None:
    with local.create() as writer:
        writer.write(bytes(2 * MIB + 1))
        assert is_open_for_direct_io(root) == local.writes_directly
        ref = writer.commit()
    assert read_all(local.read(ref)) == bytes(2 * MIB + 1)


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.full
def test_a_file_system_without_direct_io_is_supported(tmp_path: Path, size: int) -> None:
    require_root()
    if subprocess.run([require("mount"), "-t", "ramfs", "ramfs", str(tmp_path)], check=False).returncode:
        pytest.skip("component missing: ramfs mounts. Get it by: run where mount(2) is allowed")
    try:
        storage = LocalStorage(str(tmp_path / "objects"), reserve_bytes=0)
        storage.open()
        content = os.urandom(size)
        assert read_all(storage.read(put(storage, content))) == content
        assert not storage.writes_directly
        storage.close()
    finally:
        unmount(tmp_path)


@pytest.mark.parametrize("size", SIZES)
def test_writes_use_the_page_cache_when_direct_io_is_disabled(root: Path, size: int) -> None:
    storage = LocalStorage(str(root), reserve_bytes=0, writes_directly=False)
    storage.open()
    content = os.urandom(size)
    with storage.create() as writer:
        writer.write(content)
        assert not is_open_for_direct_io(root)
        ref = writer.commit()
    assert read_all(storage.read(ref)) == content
    storage.close()


class OddBuffers(Buffers):
    """Buffers that are not page-aligned, which direct I/O rejects."""

    def take(self) -> memoryview:
        return memoryview(bytearray(BUFFER_BYTES + 1))[1:]


@pytest.mark.parametrize("size", SIZES)
def test_a_rejected_direct_write_falls_back_to_the_page_cache(local: LocalStorage, size: int) -> None:
    local.buffers = OddBuffers()
    content = os.urandom(size)
    assert read_all(local.read(put(local, content))) == content


def test_paused_writers_release_their_buffers_when_buffers_are_scarce(local: LocalStorage) -> None:
    writers = [local.create() for _ in range(3 * SCARCE_ABOVE)]
    contents = [os.urandom(9_000) for _ in writers]
    for writer, content in zip(writers, contents, strict=True):
        writer.write(content[:5_000])
        writer.pause()
    assert local.buffers.lent <= SCARCE_ABOVE + 1
    for writer, content in zip(writers, contents, strict=True):
        writer.write(content[5_000:])
        writer.pause()
    assert [read_all(local.read(writer.commit())) for writer in writers] == contents
    assert local.buffers.lent == 0


def test_a_discarded_writers_buffer_is_not_reused(local: LocalStorage) -> None:
    """The thread that was filling the buffer may not know yet that the writer was discarded."""
    with local.create() as writer:
        room = writer.room()
        writer.wrote(10)
    room[:10] = b"0123456789"
    with local.create() as other:
        other.write(b"x")
        room[:10] = b"9876543210"
        ref = other.commit()
    assert read_all(local.read(ref)) == b"x"
    assert local.buffers.lent == 0


def test_open_cached_opens_a_path_in_the_kernels_cache(root: Path, local: LocalStorage) -> None:
    ref = put(local, SHORT)
    path = str(root / "blobs" / ref[0] / ref[1] / ref)
    fd = open_cached(path)
    if fd is None:
        pytest.skip("component missing: openat2 with RESOLVE_CACHED. Get it by: run on Linux 5.12 or later")
    assert not os.get_inheritable(fd)
    os.close(fd)
    assert open_cached(path + "x") is None


def test_reading_a_truncated_file_fails(local: LocalStorage, root: Path) -> None:
    ref = put(local, SHORT)
    os.truncate(root / "blobs" / ref[0] / ref[1] / ref, 5)
    with pytest.raises(InternalError):
        local.read(ref, 0, len(SHORT))


@pytest.mark.parametrize(
    "ref", ["", "../../../secret", "/etc/passwd", "a" * 31, "A" * 32, "a" * 33, "a" * 31 + "\n", "٣" * 32, ".." * 16]
)
def test_a_malformed_reference_is_never_used_as_a_path(local: LocalStorage, root: Path, ref: str) -> None:
    (root.parent / "secret").write_text("not a blob")
    for call in (local.read, local.delete):
        with pytest.raises(BlobMissing):
            call(BlobRef(ref))
    assert (root.parent / "secret").exists()


def test_scan_skips_files_that_are_not_blobs(local: LocalStorage, root: Path) -> None:
    ref = put(local, SHORT)
    other = secrets.token_hex(16)
    places = [
        root / "blobs" / "stray",
        root / "blobs" / "lost+found" / "x" / other,
        root / "blobs" / ref[0] / ref[1] / "report.tmp.csv",
        root
        / "blobs"
        / ref[0]
        / ref[1]
        / (f"{(int(ref[0], 16) + 1) % 16:x}" + ref[1:]),  # a valid blob name in the wrong directory
    ]
    for place in places:
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_text("")
    (root / "blobs" / ref[0] / ref[1] / other).mkdir()
    assert [each.ref for each in local.scan(FAR_FUTURE_MS)] == [ref]


def test_a_killed_writer_leaves_nothing_once_cleaned_up(root: Path, writer: subprocess.Popen[str]) -> None:
    assert writer.stdout is not None
    ref = BlobRef(writer.stdout.readline().strip())
    assert writer.stdout.readline() == "ready\n"
    storage = LocalStorage(str(root), reserve_bytes=0)
    storage.open()
    assert storage.clean_up() == 0  # the writer is alive, so both of its files stay
    assert len(temporary_files(root)) == 2
    writer.send_signal(signal.SIGKILL)
    writer.wait()
    assert storage.clean_up() == 2
    assert temporary_files(root) == []
    assert len(os.listdir(root / "tmp")) == 1  # only this backend's own directory
    assert read_all(storage.read(ref)) == b"committed before the kill"
    assert [each.ref for each in storage.scan(FAR_FUTURE_MS)] == [ref]
    storage.close()


def test_two_backends_clean_up_a_dead_writers_file_only_once(root: Path, local: LocalStorage) -> None:
    dead = root / "tmp" / f"1-{'d' * 16}"
    dead.mkdir()
    (dead / ("e" * 32)).write_text("x")
    (root / "tmp" / "stray file").write_text("nobody's")
    other = LocalStorage(str(root))
    other.open()
    assert local.clean_up() + other.clean_up() == 1
    other.close()
    assert len(os.listdir(root / "tmp")) == 2  # this backend's directory and the stray file


def test_open_creates_another_temporary_directory_if_clean_up_removes_the_first(
    root: Path, local: LocalStorage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A temporary directory is unlocked for a moment after its creation, so a clean-up can remove it."""
    flock = fcntl.flock
    met: list[str] = []

    def late(fd: int, operation: int) -> None:
        if not met:
            met.append(os.readlink(f"/proc/self/fd/{fd}"))
            local.clean_up()
        flock(fd, operation)

    monkeypatch.setattr(fcntl, "flock", late)
    storage = LocalStorage(str(root), reserve_bytes=0)
    storage.open()
    monkeypatch.undo()
    assert not Path(met[0]).exists()
    with storage.create() as writer:
        writer.write(SHORT)
        assert local.clean_up() == 0
        ref = writer.commit()
    assert read_all(storage.read(ref)) == SHORT
    storage.close()


def test_a_lock_is_not_inherited_by_a_child_process(root: Path) -> None:
    storage = LocalStorage(str(root))
    storage.open()
    waits = [sys.executable, "-c", "print(flush=True); input()"]
    with subprocess.Popen(waits, stdin=subprocess.PIPE, stdout=subprocess.PIPE, close_fds=False) as child:
        assert child.stdout is not None
        child.stdout.readline()  # after this, the child opens and closes no files
        links = [os.readlink(f"/proc/{child.pid}/fd/{fd}") for fd in os.listdir(f"/proc/{child.pid}/fd")]
        child.kill()
    assert len(os.listdir(root / "tmp")) == 1
    assert not [link for link in links if str(root) in link]
    storage.close()


@pytest.mark.full
def test_writes_stop_at_the_reserve_while_reads_and_deletes_continue(small_mount: Path) -> None:
    clock = [0.0]
    storage = LocalStorage(str(small_mount / "objects"), reserve_bytes=4 * MIB, monotonic=lambda: clock[0])
    storage.open()
    with pytest.raises(SlowDown, match="reserve"):
        storage.create(5 * MIB)  # more than the free space above the reserve
    first = put(storage, bytes(3 * MIB), size_hint=3 * MIB)
    second = put(storage, bytes(2 * MIB))  # the free space is cached for a second
    clock[0] += 10
    with pytest.raises(SlowDown, match="nearly full"):
        storage.create()
    assert not storage.check().ok
    assert len(read_all(storage.read(second))) == 2 * MIB
    storage.delete(first)
    clock[0] += 10
    assert storage.check().ok
    put(storage, SHORT)
    storage.close()


@pytest.mark.full
def test_a_disk_that_is_full_at_startup_still_allows_reads_and_deletes(small_mount: Path) -> None:
    clock = [0.0]
    storage = LocalStorage(str(small_mount / "objects"), reserve_bytes=0, monotonic=lambda: clock[0])
    storage.open()
    ref = put(storage, bytes(4 * MIB))
    storage.close()
    fill_up(small_mount)
    storage.open()
    assert not storage.check().ok
    assert len(read_all(storage.read(ref))) == 4 * MIB
    storage.delete(ref)
    clock[0] += 10
    assert storage.check().ok
    put(storage, SHORT)
    storage.close()


@pytest.mark.full
def test_a_read_only_file_system_serves_reads_and_rejects_writes(small_mount: Path) -> None:
    """R-14: a server that restarts on a read-only file system must not end up in a crash loop."""
    clock = [0.0]
    storage = LocalStorage(str(small_mount / "objects"), reserve_bytes=0, monotonic=lambda: clock[0])
    storage.open()
    ref = put(storage, SHORT)
    storage.close()
    subprocess.run(["mount", "-o", "remount,ro", str(small_mount)], check=True)
    storage.open()
    assert read_all(storage.read(ref)) == SHORT
    health = storage.check()
    assert not health.ok
    assert "Read-only" in health.detail
    for write in (storage.create, lambda: storage.delete(ref)):
        with pytest.raises(ServiceUnavailable, match="Read-only"):
            write()
    subprocess.run(["mount", "-o", "remount,rw", str(small_mount)], check=True)
    clock[0] += 5
    assert storage.check().ok
    put(storage, SHORT)
    storage.close()


@pytest.mark.parametrize(
    ("number", "answer"),
    [(errno.EIO, ServiceUnavailable), (errno.ENOSPC, SlowDown), (errno.EDQUOT, SlowDown), (errno.EMFILE, SlowDown)],
    ids=["EIO", "ENOSPC", "EDQUOT", "EMFILE"],
)
@pytest.mark.parametrize("failing", [1, 2], ids=["of the file", "of its directory"])
def test_a_failed_fsync_fails_the_commit_and_is_not_retried(
    local: LocalStorage, root: Path, monkeypatch: pytest.MonkeyPatch, number: int, answer: type[Exception], failing: int
) -> None:
    """After a failed fsync the kernel marks the dirty pages clean, so a successful retry proves nothing."""
    # Create and sync the directory for the next blob. Its commit then syncs only the file and that directory.
    put(local, b"")
    calls: list[int] = []
    fsync = os.fsync

    def fail(fd: int) -> None:
        calls.append(fd)
        if len(calls) == failing:
            raise OSError(number, os.strerror(number), "/a/path/of/ours")
        fsync(fd)

    monkeypatch.setattr(os, "fsync", fail)
    settled = next(iter(local.scan(FAR_FUTURE_MS))).ref
    monkeypatch.setattr(secrets, "token_hex", lambda _: settled[:2] + "0" * 30)
    with pytest.raises(answer) as refusal:
        put(local, SHORT)
    assert len(calls) == failing
    assert "/a/path" not in str(refusal.value)
    assert temporary_files(root) == []


def test_open_fails_if_the_root_directory_cannot_be_created(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(ServiceUnavailable, match=r"file/objects: .* File exists"):
        LocalStorage(str(tmp_path / "file" / "objects")).open()


def test_a_hung_write_probe_fails_other_health_checks_without_blocking_them(root: Path) -> None:
    """The thread that runs the write probe is stuck in the kernel, but readiness checks must not block on it."""
    clock = [0.0]
    storage = LocalStorage(str(root), monotonic=lambda: clock[0])
    storage.open()
    answers: list[tuple[bool, str]] = []

    class Hanging(LocalStorage):
        def _probe(self) -> object:  # type: ignore[override]  # stands for a system call that does not return
            for seconds in (0.5, 3.0):
                clock[0] += seconds
                health = self.check()
                answers.append((health.ok, health.detail))
            return storage.check()

    hanging = Hanging(str(root), monotonic=lambda: clock[0])
    hanging.open()
    hanging.check()
    assert answers == [(True, ""), (False, "no answer for 4 s")]
    hanging.close()
    storage.close()


def test_the_default_reserve_scales_with_the_disk_size() -> None:
    sizes = {64 * MIB: 16 * MIB, GIB: 128 * MIB, 10 * GIB: 512 * MIB, 20 * GIB: GIB, 1000 * GIB: GIB}
    assert {size: default_reserve_bytes(size) for size in sizes} == sizes


def test_the_default_config_gives_a_shared_backend_with_a_60_s_grace_period() -> None:
    storage = LocalStorage.from_config(Config())
    assert storage.garbage_grace_s == 60
    assert storage.shared


def test_configured_directory_reserve_grace_period_and_direct_writes_reach_the_backend(root: Path) -> None:
    reserve_bytes = 1 << 50  # more than the disk has
    settings = Storage(local=Local(str(root), direct_writes=False), reserve_bytes=reserve_bytes, garbage_grace_s=7)
    storage = LocalStorage.from_config(Config(storage=settings))
    assert (storage.garbage_grace_s, storage.writes_directly) == (7, False)
    storage.open()
    assert (root / "blobs").is_dir()
    with pytest.raises(SlowDown, match=f"{reserve_bytes} are kept in reserve"):
        put(storage, SHORT)
    storage.close()


def is_open_for_direct_io(root: Path) -> bool:
    """Return whether the descriptor of the only blob that is being written has the flag O_DIRECT."""
    (path,) = (root / "tmp").glob("*/" + "?" * 32)
    (flags,) = (
        int(line.split()[1], 8)
        for descriptor, target in open_files()
        if target == str(path)
        for line in Path("/proc/self/fdinfo", descriptor).read_text().splitlines()
        if line.startswith("flags:")
    )
    return bool(flags & os.O_DIRECT)


def temporary_files(root: Path) -> list[Path]:
    return [path for path in (root / "tmp").glob("*/*") if path.name != "lock"]


def fill_up(directory: Path) -> None:
    """Write until the file system is full to the last block."""
    with (directory / "fill").open("wb", buffering=0) as file:
        for size in (65_536, 4_096, 1):
            try:
                while True:
                    file.write(bytes(size))
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
