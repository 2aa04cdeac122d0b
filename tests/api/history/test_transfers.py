"""Backups, exports and state files of a store with forks and running jobs."""

import json

import pytest

from bleepstore.backup.export.exporter import Exporter
from tests.api.admin.callers import allow
from tests.api.history.scene import NEW, OLD, JobsOf, Scene, error_of, serving
from tests.support import comparer
from tests.support.commands import command
from tests.support.identities import identities_of
from tests.system.reliability.aftermath import sweep

pytestmark = pytest.mark.full


@pytest.fixture
def scene(tmp_path):
    with serving(tmp_path) as server:
        yield Scene(server).bad_day()


@pytest.mark.parametrize("how", ["restore", "import", "import --replace"])
def test_forks_keep_their_state_and_jobs_end(scene, tmp_path, how):
    server, s3, gone, rewound = scene.server, scene.s3, Scene(scene.server), Scene(scene.server).bad_day()
    creator, stranger = scene.root.key(scene.root.user(allow("*")).name, allow("*")), scene.root.user(allow("*"))
    for key, size in (("inline", 60_000), ("blob", 100_000), ("parts", 1)):
        gone.put(key, b"x" * size)
    gone.put("parts", WriteOffsetBytes=1)
    for name in ("frozen", "writable"):
        gone.run("fork", creator, time=None, target=name, read_only=name == "frozen")
    before = {name: comparer.snapshot(s3, name) for name in ("frozen", "writable")}
    gone.delete_source()
    with scene.holding("fork"), rewound.holding("rewind"):
        command(server, *(["backup"] if how == "restore" else ["export", "--with-secrets"]), tmp_path / "saved")
        server.kill9()
    if how == "restore":
        server.data_dir = tmp_path / "new"
    elif how == "import":
        server.environ |= {"BLEEPSTORE_METADATA_ENGINE": "local"}  # whose inline limit is lower
    command(server, *how.split(), tmp_path / "saved")
    server.start()

    jobs = JobsOf(scene.root)
    assert jobs.call("GET", "bucket-jobs")["jobs"] == []
    for name, expected in before.items():
        comparer.assert_holds(s3, name, expected)
        assert [each.s3("GET", f"/{name}/blob").status for each in (creator, stranger)] == [200, 403]
    s3.delete_object(Bucket="writable", Key="parts")
    assert "frozen fork" in error_of(s3.delete_object, Bucket="frozen", Key="parts")
    assert "has not finished" in error_of(scene.contents, scene.fork)
    assert f"discard {scene.fork}" in scene.refusal("fork")
    jobs.run("discard", scene.fork)
    jobs.fork("frozen", scene.fork)
    assert rewound.contents() == NEW | {"a": b"old"}
    rewound.run("rewind")
    assert rewound.contents() == OLD
    server.kill9()
    sweep(server)
    server.start()
    comparer.assert_holds(s3, scene.fork, before["frozen"], comparer.IDS_AND_TIMES)


def test_an_export_omits_a_fork_that_finishes_after_its_rows_were_read(scene, tmp_path_factory):
    with identities_of(scene.server) as identities:
        exporter = Exporter(identities.metadata, str(tmp_path_factory.mktemp("scratch")))
        lines = map(json.loads, exporter.lines())
        with scene.holding("fork", target="zzz") as job:
            next(each for each in lines if each["kind"] == "bucket")
        assert not scene.error(job)
        assert {each["bucket"] for each in lines if "bucket" in each} == {scene.bucket}
    assert exporter.late_forks == ["zzz"]


def test_a_state_file_leaves_a_fork_private(scene, tmp_path):
    server, file, stranger = scene.server, tmp_path / "state.yaml", scene.root.key("root", allow("*"))
    scene.run("fork", read_only=True)
    file.write_text(command(server, "admin", "dump")[0])
    assert scene.fork not in command(server, "admin", "apply", file)[0]
    file.write_text(json.dumps({"buckets": [{"name": scene.bucket}]}))
    command(server, "admin", "apply", file, "--prune")
    assert stranger.s3("GET", f"/{scene.fork}/a").code == "AccessDenied"
    assert scene.contents(scene.fork) == OLD
