"""A directory as an origin, on real files. tests/api/origins/test_mounts.py has the cases that need a mount."""

import ctypes
import os
import resource
import shutil
import tempfile
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from bleepstore.origins.sources.base import ObjectChanged, OriginUnavailable, Unreadable
from bleepstore.origins.sources.directory import source as directory
from bleepstore.origins.sources.directory.walk import DEPTH_MAX, FORBIDDEN
from bleepstore.origins.sources.entry import Entry
from bleepstore.util import page_cache
from tests.support.directory_source import LONG, at_once, listed, opened, raised, read, source_at
from tests.support.origins import write_files
from tests.support.process_tree import open_files
from tests.support.waiting import wait_until

NOBODY = 65_534


@pytest.fixture
def root():
    """Unlike `tmp_path`, any user can reach it. No test may leave it open."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        yield write_files(Path(name, "root"), {"a/short": b"short", "long": LONG})
        wait_until(lambda: not any(name in target for _, target in open_files()), "all files to be closed")


@pytest.fixture(params=["native", "portable"])
def source(request, root, monkeypatch):
    if request.param == "portable":
        monkeypatch.setattr(page_cache, "_cached_opener_below", lambda: None)
    return source_at(root)


@pytest.fixture
def pages(root, monkeypatch):
    """A listing that has just begun, with one step in each page."""
    monkeypatch.setattr(directory, "PAGE_ENTRIES", 1)
    write_files(root, {f"{number}/file": b"x" for number in range(5)})
    with closing(source_at(root).pages()) as begun:
        next(begun)
        yield begun


def open_below(root):
    return [target for _, target in open_files() if Path(target).is_relative_to(root.resolve())]


@contextmanager
def without_privileges():
    """Make this thread obey file modes, even as root."""
    if os.geteuid():
        yield
        return
    ctypes.CDLL(None).setfsuid(NOBODY)
    try:
        yield
    finally:
        ctypes.CDLL(None).setfsuid(0)


def test_files_are_listed_described_and_read(root, source):
    write_files(root, {"ü/ä b": b"umlaut", "not-utf8-\udcff": b""})
    os.utime(root / "a/short", ns=(0, 4_000_000_000))
    (root / "empty").mkdir()
    found = listed(source)
    assert found.keys() == {"a/short", "long", "ü/ä b", "not-utf8-\udcff"}
    assert found["a/short"] == Entry("a/short", 5, 4_000, "5-ee6b2800")
    assert {key: source.describe(key).entry for key in found} == found
    assert read(source, found["ü/ä b"]) == b"umlaut"
    for start, length in ((0, len(LONG)), (7, 1), (9, 300_000), (1, 1 << 20), (5, (1 << 20) + 1), (len(LONG) - 3, 3)):
        assert read(source, found["long"], start, length) == LONG[start : start + length]
    with opened(source, found["long"]) as abandoned:
        next(abandoned)


def test_the_last_suffix_alone_decides_the_headers():
    source = source_at("/no/such/origin")
    kinds = {
        "a/B.JPG": "image/jpeg",
        "a.tar.gz": "application/gzip",
        "a.js": "text/javascript",
        "a.md": "text/markdown",
    }
    kinds |= dict.fromkeys(("html", "a.html/b", "data:text/html,a", "a."), "application/octet-stream")
    for key, kind in kinds.items():
        assert source.attributes_of(key).headers == (("Content-Type", kind),)


def test_links_special_files_and_deep_folders_are_obstacles(root):
    deep = "d/" * DEPTH_MAX
    write_files(root, {f"{deep}file": b"x", f"{deep}d/file": b"x"})
    (root / "link").symlink_to("a")
    os.mkfifo(root / "fifo")
    assert {key: each.obstacle for key, each in listed(source_at(root)).items()} == {
        **dict.fromkeys(("a/short", "long", f"{deep}file"), ""),
        "link": "it is a symbolic link",
        "fifo": "it is not a regular file",
        f"{deep}d/": "it is more than 64 directories deep",
    }


def test_a_missing_permission_is_never_a_missing_file(root, source):
    before = listed(source)
    (root / "a").chmod(0)
    (root / "long").chmod(0)
    with without_privileges():
        assert listed(source)["a/"].obstacle == FORBIDDEN
        for key, entry in before.items():
            raised(Unreadable, source.describe, key)
            raised(Unreadable, read, source, entry)
    root.chmod(0)
    with without_privileges():
        raised(OriginUnavailable, listed, source)


def test_a_missing_root_is_never_a_missing_file(root, source):
    entry = listed(source)["a/short"]
    root.rename(root.with_name("away"))
    raised(OriginUnavailable, listed, source)
    raised(OriginUnavailable, source.describe, entry.key)
    raised(OriginUnavailable, read, source, entry)


def test_a_listing_streams_and_ignores_what_vanishes(root, pages):
    for each in root.iterdir():
        shutil.rmtree(each) if each.is_dir() else each.unlink()
    assert not any(pages)


def test_a_listing_can_be_abandoned(root, pages):
    """Closing it releases its folders at once, and leaves the rest of the tree unread."""
    assert open_below(root)
    pages.close()
    assert not open_below(root)
    assert list(pages) == []


def test_a_root_that_is_replaced_fails_the_listing(root, pages):
    root.rename(root.with_name("away"))
    root.mkdir()
    assert "replaced or unmounted" in raised(OriginUnavailable, list, pages).reason


def test_another_error_fails_the_listing(pages):
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1, limits[1]))
    try:
        caught = raised(OriginUnavailable, list, pages)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert "Too many open files" in caught.reason


def test_only_a_files_own_key_reaches_it(root, source):
    entry, outside = listed(source)["a/short"], root.with_name("outside")
    os.link(root / entry.key, outside)  # so that the token matches
    odd = ("a/../a/short", "./a/short", "a//short", "a/short/", "a/short\0", "a/short/x", "a", "", "x" * 300)
    for key in ("../outside", str(outside), *odd):
        assert source.describe(key) is None
        raised(ObjectChanged, read, source, entry._replace(key=key))


@pytest.mark.parametrize(("swapped", "error"), [("a", ObjectChanged), ("a/short", Unreadable)])
def test_a_path_that_becomes_a_link_or_fifo_is_not_read(root, source, swapped, error):
    entry, path = listed(source)["a/short"], root / swapped
    moved = path
    for place in (root.with_name("outside"), root / "inside"):
        moved = moved.rename(place)
        path.symlink_to(os.path.relpath(moved, path.parent))
        assert (root / entry.key).read_bytes() == b"short"
        raised(Unreadable, read, source, entry)
        path.unlink()
    os.mkfifo(path)
    raised(error, read, source, entry)


def test_the_root_may_be_a_link_but_not_to_the_stores_data(root):
    data, link = write_files(root.with_name("data"), {"objects/a/short": b"x"}), root.with_name("link")
    link.symlink_to(root)
    source = source_at(link, data)
    entry = listed(source)["a/short"]
    assert read(source, entry) == b"short"
    shutil.copy2(root / entry.key, data / "objects/a")
    for target in (data / "objects", data / "objects/a", data, data.parent):
        link.unlink()
        link.symlink_to(target)
        assert link.is_dir()
        assert "own data" in raised(OriginUnavailable, read, source, entry).reason
        raised(OriginUnavailable, listed, source)


def test_a_named_backend_is_the_stores_data_too(root):
    backends = f'{{"cold": {{"backend": "local", "local": {{"root_dir": "{root}/a"}}}}}}'
    raised(OriginUnavailable, listed, source_at(root, **{"storage.backends": backends}))


def test_a_changed_file_is_not_opened(root, source):
    for key, entry in listed(source).items():
        write_files(root, {key: bytes(entry.size_bytes)})
        assert at_once(source, entry) is None
        raised(ObjectChanged, opened, source, entry)


def rewrite_with_its_time(path):
    old = path.stat()
    path.write_bytes(LONG[::-1])
    times = old.st_atime_ns, old.st_mtime_ns
    wait_until(lambda: os.utime(path, ns=times) or path.stat().st_ctime_ns != old.st_ctime_ns, "the clock to tick")


def rewrite_and_delete(path):
    path.write_bytes(LONG[::-1])
    path.unlink()


@pytest.mark.parametrize("change", [rewrite_with_its_time, rewrite_and_delete, lambda path: os.truncate(path, 9)])
def test_a_change_during_a_read_withholds_the_last_chunk(root, source, change):
    with opened(source, listed(source)["long"]) as chunks:
        received = [next(chunks)]
        change(root / "long")
        raised(ObjectChanged, received.extend, chunks)
    assert sum(map(len, received)) < len(LONG)


def test_a_file_replaced_during_a_read_keeps_its_old_bytes(root, source):
    with opened(source, listed(source)["long"]) as chunks:
        first = next(chunks)
        (root / "a/short").replace(root / "long")
        assert first + b"".join(chunks) == LONG
