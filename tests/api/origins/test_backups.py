"""Backups, exports and checks of a store with an origin. None of them needs the origin, and each says what it skips."""

import json
from contextlib import ExitStack, closing, contextmanager

import pytest

from bleepstore import registry
from bleepstore.backup.export import importer
from bleepstore.backup.export.file_reader import open_checked
from bleepstore.config import load_config
from tests.support import comparer
from tests.support.commands import command
from tests.support.damage import flip
from tests.support.data_files import blob_files
from tests.support.databases import Postgres, Redis, Rqlite
from tests.support.origins import Attached, with_origins, write_files
from tests.system.reliability.aftermath import sweep

pytestmark = pytest.mark.full

FILES = {"a": b"a" * 100, f"{'long' * 60}/{'key' * 80}": b"b" * 200, "empty": b""}
UNCOPIED = "2 objects with 300 bytes that only an origin has"


@pytest.fixture
def root(tmp_path):
    return write_files(tmp_path / "nas", FILES)


@pytest.fixture
def new_database(request, tmp_path_factory):
    """Return a function that gives the variables of an empty database. The default engine is SQLite."""
    engine = getattr(request, "param", None)
    with ExitStack() as stack:
        yield lambda: dict(stack.enter_context(engine.running(tmp_path_factory.mktemp("db"))).environ) if engine else {}


@pytest.fixture
def site(new_database, start_server, root):
    return Attached(start_server(environ=with_origins(nas=root) | new_database()), "photos").attach("nas")


@contextmanager
def away(root):
    moved = root.rename(root.with_name("away"))
    yield
    moved.rename(root)


def lose_the_store(server, database):
    server.kill9()
    server.data_dir, server.environ = server.data_dir.with_name("new"), server.environ | database


def assert_follows_on_request(site, root, before):
    write_files(root, {"later": b"later"})
    site.server.start()
    assert "--scan none" in site.refusal("take-over")
    assert site.status()["suspended"]
    comparer.assert_holds(site.s3, site.bucket, before)
    assert "read-only" in site.error("put_object", Key="a")
    site.run("scan")
    site.assert_serves(FILES | {"later": b"later"})


@pytest.mark.parametrize("new_database", [None, Postgres, Rqlite], indirect=True)
def test_a_backup_keeps_the_references_and_says_what_it_lacks(site, root, tmp_path, new_database):
    server, backups, before = site.server, tmp_path / "backups", comparer.snapshot(site.s3, site.bucket)
    with away(root):
        out, err = command(server, "backup", backups)
        assert f"without {UNCOPIED}" in out
        assert "warning: the backup lacks the bytes of 2 objects" in err
        assert UNCOPIED in command(server, "backup", "--list", backups)[0]
        assert "intact, but needs its origins" in command(server, "restore", "--verify", backups)[0]
        lose_the_store(server, new_database())
        assert UNCOPIED in command(server, "restore", backups)[0]
    assert_follows_on_request(site, root, before)


def test_a_backup_after_the_detach_is_whole_and_verifies_the_copies(site, root, tmp_path):
    server, backups = site.server, tmp_path / "backups"
    site.run("take-over")
    site.run("detach")
    with away(root):
        command(server, "backup", backups)
        assert "uncopied" not in next(backups.glob("snapshots/*/manifest.json")).read_text()
        assert "is whole" in command(server, "restore", "--verify", backups)[0]
        flip(min(blob_files(server.data_dir)))
        assert "its CRC" in command(server, "backup", tmp_path / "others", status=1)[1]
        assert "damaged versions 1" in command(server, "scrub", status=3)[0]
        lose_the_store(server, {})
        command(server, "restore", backups)
        server.start()
        site.assert_serves(FILES)


@pytest.mark.parametrize("new_database", [None, Redis], indirect=True)
def test_an_import_loads_and_replaces_a_read_only_bucket(site, root, tmp_path, new_database):
    server, file, before = site.server, tmp_path / "export", comparer.snapshot(site.s3, site.bucket)
    with away(root):
        assert UNCOPIED in command(server, "export", file)[1]
        lose_the_store(server, new_database())
        errors = command(server, "import", file)[1]
        assert UNCOPIED in errors
        assert "warning" not in errors
    assert_follows_on_request(site, root, before)
    server.kill9()
    command(server, "import", "--replace", file)
    assert_follows_on_request(site, root, before)


def test_an_old_export_brings_back_a_deleted_bucket_but_replaces_no_copy(site, root, tmp_path):
    server, file, before = site.server, tmp_path / "export", comparer.snapshot(site.s3, site.bucket)
    command(server, "export", file)
    site.run("take-over")
    site.run("detach")
    server.kill9()
    assert "has its own bytes for 'a'" in command(server, "import", "--replace", file, status=1)[1]
    server.start()
    site.s3.delete_objects(Bucket=site.bucket, Delete={"Objects": [{"Key": key} for key in FILES]})
    site.s3.delete_bucket(Bucket=site.bucket)
    sweep(server)
    server.kill9()
    command(server, "import", file)
    assert_follows_on_request(site, root, before)


def test_checks_and_the_sweep_skip_the_origin(site, root):
    server = site.server
    with away(root):
        assert f"skipped {UNCOPIED}" in command(server, "fsck", "--adopt")[0]
        assert f"skipped {UNCOPIED}" in command(server, "scrub")[0]
        assert json.loads(command(server, "scrub", "--json")[0])["objects"]["uncopied_bytes"] == 300
    site.run("take-over")
    site.s3.delete_object(Bucket=site.bucket, Key="a")
    assert "blobs deleted 0" in sweep(server)
    assert (root / "a").read_bytes() == FILES["a"]


def test_an_import_resumes_after_every_line(site, root, tmp_path, monkeypatch):
    server, before = site.server, comparer.snapshot(site.s3, site.bucket)
    command(server, "export", tmp_path / "export")
    lose_the_store(server, {})
    monkeypatch.setattr(importer, "SAVE_EVERY_S", -1)
    metadata = registry.metadata_store("sqlite", load_config({}, {"BLEEPSTORE_DATA_DIR": str(server.data_dir)}))
    metadata.migrate()
    metadata.open()

    def interrupt(_):
        raise InterruptedError

    with closing(metadata), open_checked(str(tmp_path / "export"), None) as file:
        for _ in range(file.lines - 1):
            with pytest.raises(InterruptedError):
                importer.Importer(metadata, file, tell=interrupt).run()
    assert UNCOPIED in command(server, "import", tmp_path / "export")[1]
    assert_follows_on_request(site, root, before)
