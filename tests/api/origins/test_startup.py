"""`--origin` and `attach_as`: what a server attaches at its start, and what stops it."""

import json

import pytest
import requests

from bleepstore.testing import Server
from tests.support.cluster import Cluster
from tests.support.commands import administered, command
from tests.support.origins import Attached, assert_serves, write_files
from tests.support.waiting import PATIENCE_S, wait_until

pytestmark = pytest.mark.full

FILES = {"a.txt": b"first", "2024/b.jpg": b"second"}
PUBLIC = ("--server.default_buckets", "photos:download")
IN_MEMORY = ("--metadata.engine", "memory", "--storage.backend", "memory")


@pytest.fixture
def photos(tmp_path):
    return write_files(tmp_path / "photos", FILES)


def assert_public(server):
    wait_until(lambda: requests.get(f"{server.endpoint}/photos").status_code == 200, "the index")
    assert_serves(server.client(), "photos", FILES)


def refusal(server):
    assert server.process.wait(PATIENCE_S) == 1
    assert "Traceback" not in server.log()
    return server.log()


@pytest.mark.parametrize(
    ("flags", "workers"), [((), 2), ((), 0), (IN_MEMORY, 1), (("--metadata.engine", "local"), 1)], ids=str
)
def test_the_flag_serves_a_directory_with_the_default_buckets_policy(start_server, photos, flags, workers):
    server = start_server("--origin", f"photos={photos}/", *PUBLIC, *flags, workers=workers)
    assert_public(server)
    assert any("origin.configured" in line and str(photos) in line for line in server.log().splitlines())


def test_a_restart_keeps_the_options_and_needs_no_directory(start_server, photos):
    server = start_server("--origin", f"photos={photos}", environ=administered())
    Attached(server, "photos").attach("photos", copy="on-read")
    photos.rename(photos.with_name("away"))
    bucket = Attached(server.restart(), "photos")
    assert (bucket.status()["copy"], bucket.keys()) == ("on-read", sorted(FILES))
    assert "the origin photos cannot be read" in command(server, "config", "check", *server.args)[1]
    command(server, "fsck", *server.args)


def test_an_ordinary_bucket_of_that_name_stops_the_start(start_server, photos):
    (first := start_server(*PUBLIC)).terminate()
    second = start_server("--origin", f"photos={photos}", data_dir=first.data_dir, wait=False)
    assert "the bucket photos already exists in this store" in refusal(second)


@pytest.mark.parametrize("flags", [(), IN_MEMORY], ids=["sqlite", "memory"])
def test_a_missing_directory_stops_the_first_start(start_server, photos, flags):
    assert "typo: No such file" in refusal(start_server("--origin", f"photos={photos}/typo", *flags, wait=False))


def test_minios_erasure_format_stops_the_start(start_server, tmp_path):
    old = write_files(tmp_path / "old", {"2024/b.jpg/xl.meta": b"XL2 "})
    assert "bleepstore migrate" in refusal(start_server("--origin", f"photos={old}", wait=False))


@pytest.mark.parametrize(("backend", "package"), [("aws", "botocore"), ("gcp", "google"), ("azure", "azure")])
def test_a_missing_extra_is_named(start_server, tmp_path, backend, package):
    run = f"import runpy, sys; sys.modules['{package}'] = None; runpy.run_module('bleepstore', run_name='__main__')"
    (tmp_path / "without.py").write_text(run)
    section = {"container" if backend == "azure" else "bucket": "abc", "endpoint_url": "http://127.0.0.1:1"}

    def start(**more):
        origins = json.dumps({"old": {"backend": backend, backend: section, **more}})
        return start_server("--storage.origins", origins, module="without", cwd=tmp_path, wait=False)

    assert f'needs the extra "{backend}"' in refusal(start())
    if backend == "aws":
        start(anonymous=True).wait_until_ready()


def test_a_read_only_server_serves_what_is_attached_and_attaches_nothing(start_server, photos):
    assert_public(first := start_server("--origin", f"photos={photos}", *PUBLIC))
    first.terminate()
    more = ("--origin", f"more={photos}", "--server.read_only", "true")
    assert_public(second := start_server(*first.args, *more, data_dir=first.data_dir))
    assert "the bucket more is not attached" in second.log()
    assert len(second.client().list_buckets()["Buckets"]) == 1


def test_all_nodes_of_a_new_cluster_serve_the_directory(tmp_path, photos):
    (tmp_path / "nodes").mkdir()
    with Cluster(tmp_path / "nodes", args=("--origin", f"photos={photos}", *PUBLIC)).running() as cluster:
        for node in cluster.nodes:
            assert_public(node)


def test_a_server_for_tests_attaches_a_changed_bucket_again(photos):
    origins = {"nas": {"backend": "directory", "path": str(photos), "attach_as": "photos"}}
    with Server(settings={"storage.origins": origins}, sets_environ=False) as server:
        with server.isolated():
            server.s3.put_bucket_tagging(Bucket="photos", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
        assert_serves(server.s3, "photos", FILES)
        with pytest.raises(server.s3.exceptions.ClientError, match="NoSuchTagSet"):
            server.s3.get_bucket_tagging(Bucket="photos")
