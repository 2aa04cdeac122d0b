"""Directory origins on file systems that are bound elsewhere, unmounted or hung."""

import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from unicodedata import normalize

import pytest

from bleepstore.origins.sources.base import OriginUnavailable
from bleepstore.origins.sources.directory import source as directory
from bleepstore.origins.sources.directory.source import READ_THREADS
from bleepstore.origins.sources.writing import Outgoing, Unwritable
from bleepstore.runtime.back_off import every, retry
from tests.api.origins.conftest import merging
from tests.support.components import require, require_path, require_root
from tests.support.directory_source import LONG, at_once, listed, raised, read, source_at
from tests.support.disks import unmount
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy
from tests.support.origins import Attached, with_origins, write_files
from tests.support.process_tree import is_stopped
from tests.support.waiting import PATIENCE_S, wait_until

pytestmark = pytest.mark.full


@contextmanager
def mounted(option, source, place):
    require_root()
    place.mkdir(parents=True, exist_ok=True)
    subprocess.run([require("mount"), "-o", option, source, place], check=True)
    try:
        yield place
    finally:
        subprocess.run(["umount", "--lazy", "--quiet", place], check=False)


@pytest.fixture
def disk(tmp_path):
    subprocess.run([require("mkfs.ext4"), "-q", tmp_path / "image", "16M"], check=True)
    with mounted("loop", tmp_path / "image", tmp_path / "a disk") as place:
        yield write_files(place, {"short": b"short", "long": LONG})


@pytest.mark.parametrize("bound", ["", "data", "data/objects", "data/objects/blobs"])
@pytest.mark.parametrize("place", ["origin", "origin/below"])
def test_a_bind_mount_does_not_hide_the_stores_data(tmp_path, bound, place):
    home = write_files(tmp_path / "a home", {"data/objects/blobs/blob": b"x"})
    with mounted("bind", home / bound, tmp_path / place):
        caught = raised(OriginUnavailable, listed, source_at(tmp_path / "origin", home / "data"))
    assert "own data" in caught.reason


def test_a_local_disk_needs_no_thread_and_stays_unmountable(disk):
    source = source_at(disk)
    found = listed(source)
    assert read(source, found["long"]) == LONG
    assert wait_until(lambda: at_once(source, found["short"]), "a read from the cache") == b"short"
    subprocess.run(["umount", disk], check=True)
    assert at_once(source, found["short"]) is None


def test_an_unmount_fails_the_listing(disk):
    write_files(disk, dict.fromkeys(map(str, range(2_001)), b""))
    pages = source_at(disk).pages()
    next(pages)
    unmount(disk)
    raised(OriginUnavailable, list, pages)


@pytest.mark.parametrize("folder", [".", "below"])
def test_a_hung_mount_blocks_only_its_own_readers(tmp_path, start_server, server, s3, bucket, folder):
    """The mount appears after the server has found the directory to be local, and the kernel caches its paths."""
    require_root()
    require_path("/dev/fuse", "load the module fuse")
    root = write_files(tmp_path / "root", {"below/file": b"local"})
    s3.put_object(Bucket=bucket, Key=os.path.relpath("below/file", folder), Body=b"bytes")
    nas = Attached(start_server(environ=with_origins(nas=root)), "nas").attach("nas")
    nas.s3.create_bucket(Bucket="other")
    (worker,) = nas.server.worker_pids()
    (root / "below/file").unlink()
    (root / "below").rmdir()
    (root / folder).mkdir(exist_ok=True)
    options = f"url={server.endpoint},use_path_request_style,entry_timeout=3600,attr_timeout=3600"
    keys = {"AWSACCESSKEYID": server.access_key, "AWSSECRETACCESSKEY": server.secret_key}

    def hung_threads():
        return sum("request_wait" in each.read_text() for each in Path(f"/proc/{worker}/task").glob("*/wchan"))

    with (
        ThreadPoolExecutor(READ_THREADS) as pool,
        subprocess.Popen([require("s3fs"), bucket, root / folder, "-f", "-o", options], env=keys) as daemon,
    ):
        try:
            wait_until(lambda: (root / folder).is_mount() or daemon.poll(), "the mount")
            assert nas.get("below/file") == b"bytes"
            daemon.send_signal(signal.SIGSTOP)
            wait_until(lambda: is_stopped(daemon.pid), "the mount to hang")
            reads = [pool.submit(nas.get, "below/file") for _ in range(READ_THREADS)]
            wait_until(lambda: hung_threads() == READ_THREADS, "every reader to hang")
            nas.s3.put_object(Bucket="other", Key="key", Body=LONG)
            assert nas.keys() == ["below/file"]
            source = source_at(root)
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(directory, "PAGE_MAX_S", 0.5)
                assert "does not respond" in raised(OriginUnavailable, list, source.pages()).reason
            daemon.send_signal(signal.SIGCONT)
            retry(lambda: list(source.pages()), OriginUnavailable, every(0.05, for_s=PATIENCE_S))
            assert {each.result() for each in reads} == {b"bytes"}
        finally:
            daemon.kill()
            unmount(root / folder)


def test_a_file_system_that_merges_normal_forms_gets_no_key_that_would_merge(server, s3, bucket, tmp_path):
    """The mount takes both forms for one name, as ZFS does with `normalization`."""
    require_root()
    require_path("/dev/fuse", "load the module fuse")
    composed, decomposed = "caf\u00e9", "cafe\u0301"
    for key in (composed, "in/", f"in/{composed}/", f"in/{composed}/file"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    (root := tmp_path / "root").mkdir()
    keys = {"AWSACCESSKEYID": server.access_key, "AWSSECRETACCESSKEY": server.secret_key}
    with FaultProxy(server.endpoint) as proxy:
        proxy.add(Fault(merging(s3, bucket, lambda name: normalize("NFC", name)), times=ALWAYS))
        command = [require("s3fs"), bucket, root, "-f", "-o", f"url={proxy.url},use_path_request_style"]
        with subprocess.Popen(command, env=keys) as daemon:
            try:
                wait_until(lambda: root.is_mount() or daemon.poll(), "the mount")
                source = source_at(root)
                for key in (composed, f"in/{composed}/file"):
                    assert not source.is_alias(source.describe(key).entry)
                    assert source.is_alias(source.describe(key.replace(composed, decomposed)).entry)
                writer = source.writer("0123456789abcdef")
                writer.create_mark()
                with pytest.raises(Unwritable, match="differs only in case or Unicode"):
                    writer.put(Outgoing(f"in/{decomposed}/new/", 0, None), None, is_conditional=True)
                writer.put(Outgoing(f"in/{composed}/new/", 0, None), None, is_conditional=True)
            finally:
                daemon.kill()
                unmount(root)
