"""What clients and operators are told before a rebuild, and after a restore."""

from __future__ import annotations

import urllib.error
import urllib.request
from functools import partial

import pytest
from botocore.exceptions import ClientError

from bleepstore.cli.admin.client import AdminError
from tests.api.console.site import ConsoleServer, settings
from tests.api.iam.conftest import Account
from tests.support import tiered_cluster, tiers
from tests.support.advice import advised
from tests.support.cluster import SAMPLE, Cluster
from tests.support.commands import admin_request, administered
from tests.support.components import require_python
from tests.support.servers import STORAGE_PREFIX, RunningServer, boto_client
from tests.support.tiered_cluster import command
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.tiering.conftest import BUCKET

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_200)]


@pytest.mark.parametrize("is_cluster", [False, True], ids=["machine", "cluster"])
def test_a_store_that_waits_for_its_rebuild_does_not_deny_its_buckets_and_users(site, is_cluster):
    site.start()
    site.put("kept", b"data")
    site.run("tier", "flush")
    site.server.kill9()
    environ = tiers.tiered(site.gateway) | {"BLEEPSTORE_SERVER_WEBSITE_DOMAIN": "web.test"} | administered()
    cluster = Cluster(site.folder, 1, environ=environ)
    site.use(cluster.nodes[0] if is_cluster else RunningServer(site.folder / "new", environ=environ))
    user = boto_client(site.server.endpoint, "a-key-in-the-cold-tier", "its-secret")
    for call in (partial(site.get, "kept"), partial(site.put, "new", b""), site.s3.list_buckets, user.list_buckets):
        with pytest.raises(ClientError, match=r"ServiceUnavailable.*bleepstore tier rebuild"):
            call()
    with pytest.raises(urllib.error.HTTPError, match="503") as refusal:
        urllib.request.urlopen(urllib.request.Request(site.server.endpoint, headers={"Host": f"{BUCKET}.web.test"}))
    refusal.value.close()
    _assert_only_the_status_is_administered(site.server)
    (earlier := site.folder / "export").write_text("of the lost store")
    for words in (("export", str(earlier)), ("backup", str(site.folder / "backup")), ("fsck",)):
        said = command(site.server, *words, code=1) if is_cluster else site.run(*words, code=1)
        assert "bleepstore tier rebuild" in said
    assert earlier.read_text() == "of the lost store"

    if is_cluster:
        tiered_cluster.rebuild(cluster, "--read-only")
    else:
        site.lose_machine("--read-only")
    assert site.get("kept") == b"data"
    with pytest.raises(ClientError, match="NoSuchBucket"):  # although this store is fenced too
        site.s3.list_objects_v2(Bucket="never-made")


def _assert_only_the_status_is_administered(server):
    """An empty answer would make Terraform drop its users, and `admin dump` replace a good file."""
    iam = Account(server, None).client(server.access_key, server.secret_key)
    for call in (iam.list_users, partial(iam.get_user, UserName="ann")):
        with pytest.raises(ClientError, match=r"ServiceUnavailable.*bleepstore tier rebuild"):
            call()
    for path in ("users", "buckets", "state", "storage/stats"):
        with pytest.raises(AdminError, match="bleepstore tier rebuild"):
            admin_request(server, "GET", *path.split("/"))
    assert admin_request(server, "GET", "status")["version"]
    root = require_python("minio.credentials").StaticProvider(server.access_key, server.secret_key)
    minio = require_python("minio").MinioAdmin(endpoint=f"{server.host}:{server.port}", credentials=root, secure=False)
    with pytest.raises(Exception, match=r"409(?s:.*)bleepstore tier rebuild"):
        minio.user_list()
    assert "online" in minio.info()


def test_a_state_file_waits_for_the_cold_tier_and_does_not_hide_the_rebuild(site):
    site.start()
    site.put("kept", b"data")
    site.run("tier", "flush")
    site.server.kill9()
    site.proxy.go_away()
    (file := site.folder / "state.yaml").write_text(f"buckets: [{{name: {BUCKET}}}]")
    environ = tiers.tiered(site.gateway) | settings(site.folder) | {"BLEEPSTORE_SERVER_STATE_FILE": str(file)}
    site.use(RunningServer(site.folder / "new", environ=environ))
    with pytest.raises(ClientError, match=r"ServiceUnavailable.*has not yet read its cold tier"):
        site.s3.list_buckets()
    site.proxy.come_back()
    wait_until(lambda: "fenced" in site.run("tier", "status", code=None), "the fence", LONG_PATIENCE_S)
    for call in (partial(site.get, "kept"), partial(site.s3.list_objects_v2, Bucket=BUCKET), site.s3.list_buckets):
        with pytest.raises(ClientError, match=r"ServiceUnavailable.*bleepstore tier rebuild"):
            call()
    assert "bleepstore tier rebuild" in site.run("backup", str(site.folder / "backup"), code=1)
    assert not tiers.tables(site.server.data_dir / "metadata.db")["buckets"]
    visitor = ConsoleServer(site.server).client()
    for page in ("/overview", "/jobs"):
        assert "bleepstore tier rebuild" in visitor.get(page).text


def test_a_recovery_points_to_the_later_writes_in_the_cold_tier(site):
    with Cluster(site.folder, environ=tiers.tiered(site.gateway)).running() as cluster:
        behind, writer, _ = cluster.nodes
        writer.store_sample()
        command(writer, "tier", "flush")
        behind.terminate()
        writer.assert_intact()
        command(writer, "tier", "flush")
        cluster.kill9()
        said = command(behind, "cluster", "recover", "--accept-data-loss")
        assert "unless the cold tier has them" in said
        check = advised(said, "tier status")
        behind.start(wait=False)
        wait_until(lambda: "fenced" in command(behind, *check, code=None), "the fence", LONG_PATIENCE_S)
    (site.folder / "new").mkdir()
    with Cluster(site.folder / "new", 1, environ=tiers.tiered(site.gateway)).running() as cluster:
        tiered_cluster.rebuild(cluster)
        assert cluster.nodes[0].client().get_object(Bucket="sample", Key="later")["Body"].read() == SAMPLE


def test_a_restore_does_not_call_a_writable_cluster_read_only(site):
    site.start()
    site.put("kept", bytes(100_000))
    site.run("backup", place := str(site.folder / "backup"))
    site.server.kill9()
    environ = tiers.tiered(site.gateway) | {f"{STORAGE_PREFIX}AWS_PREFIX": f"new-{site.prefix}"}
    with Cluster(site.folder, 1, environ=environ).running() as cluster:
        (node,) = cluster.nodes
        command(node, "tier", "flush")
        assert "read-only" not in command(node, "restore", place)
        node.wait_until_ready(LONG_PATIENCE_S)
        node.client().put_object(Bucket=BUCKET, Key="later", Body=b"")
        command(node, "tier", "flush")
        assert "read-only" not in node.log()
