"""Which stores and buckets have the rule, and what carries it to another store."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import replace

import pytest

from bleepstore.config.minio import take_over_record as records
from tests.support import tiers
from tests.support.bucket_jobs import BucketJobs
from tests.support.cluster import Cluster
from tests.support.commands import MASTER_KEY, administered, command
from tests.support.components import require_database
from tests.support.gateways import aws_environment
from tests.support.origins import keys_in
from tests.support.releases import BEFORE_BLOCKS, RQLITED, unpack_release
from tests.support.servers import RunningServer
from tests.system.cluster.operating import healthy
from tests.system.cluster.url_nodes import url_nodes
from tests.system.migration.slashes.stores import Administered, new_bucket, read, trims
from tests.system.migration.volume import sample
from tests.system.migration.volume.lab import OnVolume

KEY = {"BLEEPSTORE_ENCRYPTION_KEYS": MASTER_KEY}


def plain(folder, **environ):
    """Return a server that is started with `serve`."""
    return RunningServer(folder, environ=KEY | environ)


def released(server, folder):
    """Return the same server with the code of 0.28.1, which does not know the rule."""
    return replace(server, environ={"PYTHONPATH": str(unpack_release(BEFORE_BLOCKS, folder, "schemas"))}, cwd=folder)


@contextmanager
def client_of(server):
    try:
        yield server.start().client()
        assert server.terminate() == 0, server.log()
    finally:
        server.kill9()


@pytest.mark.ci
def test_the_command_that_creates_a_store_decides(tmp_path):
    with client_of(OnVolume(tmp_path / "new")), client_of(plain(tmp_path / "existing")):
        pass
    with client_of(plain(tmp_path / "new")) as new, client_of(OnVolume(tmp_path / "existing")) as existing:
        assert (trims(new), trims(existing)) == (True, False)


@pytest.mark.parametrize("engine", ["sqlite", "memory", "local"])
def test_default_buckets_have_the_rule_on_each_kind_of_engine(tmp_path, engine):
    environ = {"MINIO_DEFAULT_BUCKETS": "first", "BLEEPSTORE_METADATA_ENGINE": engine}
    if engine == "memory":
        environ["BLEEPSTORE_STORAGE_BACKEND"] = "memory"
    with client_of(OnVolume(tmp_path / "data", environ=environ)) as s3:
        assert trims(s3, "first")
        assert trims(s3)


def test_a_store_on_several_drives_has_the_rule(tmp_path):
    class OnDrives(OnVolume):
        def arguments(self):
            return ["server", f"{self.data_dir}/{{1...4}}", *super().arguments()[2:]]

    for number in "1234":
        (tmp_path / "drives" / number).mkdir(parents=True)
    with client_of(OnDrives(tmp_path / "drives", environ={RQLITED: require_database("rqlited")})) as s3:
        assert trims(s3)


def test_a_take_over_has_the_rule(tmp_path):
    with client_of(OnVolume(sample.unpack(tmp_path / "volume"))) as s3:
        assert read(s3, "objects", "/public/a") == b"public/a"
        s3.delete_object(Bucket="objects", Key="/public/a")
        assert "public/a" not in keys_in(s3, "objects")
        assert trims(s3)


@pytest.mark.parametrize("state", [records.DONE, records.COPYING])
def test_a_take_over_by_an_earlier_release_gets_the_rule_only_if_it_is_unfinished(tmp_path, state):
    server = OnVolume(sample.unpack(tmp_path / "volume"))
    with client_of(released(server, tmp_path)):
        store = str(server.data_dir / ".bleepstore")
    records.write(store, records.read(store)._replace(state=state))
    with client_of(server) as s3:
        assert trims(s3, "objects") == trims(s3) == (state == records.COPYING)


def test_all_nodes_of_a_new_cluster_have_the_rule(tmp_path):
    for *nodes, _ in url_nodes(tmp_path, 4):
        try:
            Cluster(tmp_path, 0).start(*nodes)
            healthy(nodes[0])
            assert all(trims(node.client()) for node in nodes)
        finally:
            for node in nodes:
                node.kill9()


def test_backups_and_exports_carry_the_rule(tmp_path):
    with client_of(source := OnVolume(tmp_path / "source")) as s3:
        bucket = new_bucket(s3, "a/b")
    command(source, "backup", tmp_path / "backups")
    command(source, "export", "--with-secrets", tmp_path / "export")
    command(restored := plain(tmp_path / "restored"), "restore", tmp_path / "backups")
    command(imported := plain(tmp_path / "imported"), "import", tmp_path / "export")
    for server in restored, imported:
        with client_of(server) as s3:
            assert trims(s3, bucket)
            assert trims(s3)


def test_a_rebuild_from_the_cold_tier_carries_the_rule(tmp_path, start_server):
    cold = start_server()
    cold.client().create_bucket(Bucket="cold")
    environ = tiers.tiered(aws_environment(cold.endpoint, cold, bucket="cold"))
    with client_of(source := OnVolume(tmp_path / "source", environ=environ)) as s3:
        bucket = new_bucket(s3, "a/b")
        tiers.command(source, "tier", "flush")
    with client_of(tiers.rebuilt(plain(source.data_dir, **environ), tmp_path / "rebuilt")) as s3:
        assert read(s3, bucket, "/a/b") == b"a/b"
        assert trims(s3)


def test_imported_and_forked_buckets_keep_their_own_rule_and_all_their_keys(tmp_path):
    keys = ["/", "/a/b", "a//b", "a/b"]
    with client_of(source := plain(tmp_path / "source")) as s3:
        literal = new_bucket(s3, *keys)
    command(source, "export", tmp_path / "export")
    with client_of(server := Administered(tmp_path / "data", environ=administered())) as s3:
        own = new_bucket(s3, "a/b")
    command(server, "import", tmp_path / "export")
    with client_of(server) as s3:
        for name in literal, own:
            BucketJobs(server).fork(name, f"{name}-fork")
        for name in literal, f"{literal}-fork":
            assert [read(s3, name, key).decode() for key in keys] == keys
            assert not trims(s3, name)
        assert trims(s3, f"{own}-fork")
        assert trims(s3)


def test_keys_that_an_earlier_release_has_stored_in_the_meantime_stay_reachable(tmp_path):
    with client_of(server := OnVolume(tmp_path / "data")) as s3:
        bucket = new_bucket(s3, "a/b")
    with client_of(released(server, tmp_path)) as s3:
        for key in "/a/b", "a//c":
            s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
    with client_of(server) as s3:
        assert [read(s3, bucket, key) for key in keys_in(s3, bucket)] == [b"/a/b", b"a//c", b"a/b"]
        assert s3.list_objects_v2(Bucket=bucket, Prefix="a//")["KeyCount"] == 1
        s3.rename_object(Bucket=bucket, Key="a/c", RenameSource="a//c")
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "/a/b"}]})
        assert keys_in(s3, bucket) == ["a/b", "a/c"]
        assert trims(s3, bucket)
