from __future__ import annotations

import re
import secrets
import urllib.request
from contextlib import ExitStack, contextmanager
from types import SimpleNamespace

import pytest

from loadtests.support import peers
from tests.support import gateways, tiered_cluster, tiers
from tests.support.cluster import Cluster
from tests.support.components import require
from tests.support.fault_proxy import FaultProxy
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import LONG_PATIENCE_S, wait_until

BUCKET = "tiered"

in_a_cluster = pytest.mark.parametrize("site", ["cluster"], indirect=True)
in_both_modes = pytest.mark.parametrize("site", ["machine", "cluster"], indirect=True)
on_every_site = pytest.mark.parametrize("site", ["machine", "cluster", "directory"], indirect=True)
on_both_colds = pytest.mark.parametrize(
    "site", ["machine", pytest.param("directory", marks=pytest.mark.full)], indirect=True
)
on_a_directory = pytest.mark.parametrize("site", ["directory"], indirect=True)


class TieredServer:
    """A cold tier behind a proxy that can inject faults, and the server that uses it."""

    def __init__(self, service, folder, stack):
        self.folder, self.prefix, self._stack = folder, f"{secrets.token_hex(4)}/", stack
        self.proxy = stack.enter_context(FaultProxy(service.endpoint))
        self.cold = service.client()
        self.gateway = gateways.aws_environment(self.proxy.url, service, prefix=self.prefix)

    def start(self, workers=1, environ=None, **settings):
        environ = tiers.tiered(self.gateway, **settings) if environ is None else environ
        self.use(RunningServer(self.folder / "data", environ=environ, workers=workers))
        self.s3.create_bucket(Bucket=BUCKET)

    def use(self, server):
        self._stack.callback(server.kill9)
        self.servers, self.server, self.s3 = [server], server, server.start().client()

    def lose_machine(self, *flags):
        self.server.kill9()
        self.use(tiers.rebuilt(self.server, self.folder / secrets.token_hex(4), *flags))

    def run(self, *words, code=0):
        return tiers.command(self.server, *words, code=code)

    def put(self, key, data):
        self.s3.put_object(Bucket=BUCKET, Key=key, Body=data)

    def get(self, key, **options):
        return self.s3.get_object(Bucket=BUCKET, Key=key, **options)["Body"].read()

    def contents(self):
        return {
            each["Key"]: self.get(each["Key"]) for each in self.s3.list_objects_v2(Bucket=BUCKET).get("Contents", ())
        }

    def hot_files(self):
        return list(self.server.data_dir.glob("objects/blobs/*/*/*"))

    def take_from_cold(self, part):
        """Delete the first object whose name has `part`, and return a function that puts it back."""
        listed = self.cold.list_objects_v2(Bucket=gateways.BUCKET, Prefix=self.prefix)["Contents"]
        where = {"Bucket": gateways.BUCKET, "Key": next(each["Key"] for each in listed if part in each["Key"])}
        body = self.cold.get_object(**where)["Body"].read()
        self.cold.delete_object(**where)
        return lambda: self.cold.put_object(**where, Body=body)

    def metrics(self):
        with urllib.request.urlopen(f"{self.server.endpoint}/metrics") as response:
            found = re.findall(r"^bleepstore_tier_(\w+) (\S+)", response.read().decode(), re.MULTILINE)
        return {name: float(value) for name, value in found}

    def settle(self):
        wait_until(lambda: (now := self.metrics())["hwm"] == now["lwm"], "the shipper", LONG_PATIENCE_S)

    def assert_rebuilds_exactly(self):
        """Ship everything, and continue with a rebuilt server."""
        self.server.kill9()
        self.run("tier", "flush")
        before = tiers.tables(self.server.data_dir / "metadata.db")
        copy = tiers.rebuilt(self.server, self.folder / "rebuilt")
        assert tiers.tables(copy.data_dir / "metadata.db") == before
        self.use(copy)


class SecondDisk:
    """A directory that can be unmounted, which leaves an empty mount point. It takes the place of the proxy."""

    def __init__(self, path):
        self.path, self._aside = path, path.with_name(f"{path.name}.unmounted")

    def go_away(self):
        self.path.rename(self._aside)
        self.path.mkdir()

    def come_back(self):
        assert not list(self.path.iterdir()), "something was written below the empty mount point"
        self._aside.rename(self.path)


class DirectorySite(TieredServer):
    """The cold tier is the directory `cold`."""

    def __init__(self, folder, stack):
        self.folder, self._stack, self.cold = folder, stack, folder / "cold"
        self.proxy, self.gateway = SecondDisk(self.cold), tiers.directory(self.cold)

    def take_from_cold(self, part):
        path = next(each for each in sorted(self.cold.rglob("*")) if part in str(each) and each.is_file())
        content = path.read_bytes()
        path.unlink()
        return lambda: path.write_bytes(content)


class ClusterSite(TieredServer):
    """Three nodes use the cold tier. `server` is the first of them."""

    def start(self, workers=1, **settings):
        self.form(self.new_cluster(workers, **settings))
        self.s3.create_bucket(Bucket=BUCKET)

    def new_cluster(self, workers=1, **settings):
        (folder := self.folder / secrets.token_hex(4)).mkdir()
        return Cluster(folder, environ=tiers.tiered(self.gateway, **settings), workers=workers)

    def form(self, cluster):
        self.cluster = self._stack.enter_context(cluster.running())
        self.servers, self.server, self.s3 = cluster.nodes, cluster.nodes[0], cluster.nodes[0].client()
        tiered_cluster.lease_holder(cluster.nodes)

    def hot_files(self, *nodes):
        return [path for node in nodes or self.servers for path in node.disk.glob("fragments/*/*/*/*")]

    def export(self, of_checksums=False):
        """Return an export's block checksums, which reads add and the sweep removes, or else all its other lines."""
        self.run("export", "--with-secrets", str(file := self.folder / secrets.token_hex(4)))
        return [line for line in file.read_text().splitlines() if ('"name":"blocks/' in line) == of_checksums]

    def wipe(self):
        self.cluster.kill9()
        for node in self.cluster.nodes:
            node.wipe()

    def rebuild_machine(self):
        """Continue with a read-only machine, which leaves the cold tier unchanged for another rebuild."""
        folder = self.folder / secrets.token_hex(4)
        self.use(tiers.rebuilt(RunningServer(folder, environ=tiers.tiered(self.gateway)), folder, "--read-only"))

    def rebuild_cluster(self, **settings):
        self.form(self.new_cluster(**settings))
        tiered_cluster.rebuild(self.cluster)

    def assert_rebuilds_exactly(self):
        self.settle()  # `tier flush` would mend a gap in the log
        before = self.export()
        self.wipe()
        self.rebuild_machine()
        assert self.export() == before


@contextmanager
def cluster_on_minio(folder):
    (folder / "minio").mkdir()
    with ExitStack() as stack:
        signer = stack.enter_context(peers.minio(folder / "minio", require("minio"))).signer
        s3 = boto_client(signer.endpoint, signer.access_key, signer.secret_key)
        s3.create_bucket(Bucket=gateways.BUCKET)
        yield ClusterSite(SimpleNamespace(**vars(signer), client=lambda: s3), folder, stack)


@pytest.fixture(scope="session")
def service(server, s3):
    s3.create_bucket(Bucket=gateways.BUCKET)
    return server


@pytest.fixture
def site(request, tmp_path):
    """Provide one machine in front of another BleepStore or of a directory, or a cluster in front of MinIO."""
    kind = getattr(request, "param", "machine")
    with ExitStack() as stack:
        if kind == "cluster":
            yield stack.enter_context(cluster_on_minio(tmp_path))
        elif kind == "directory":
            yield DirectorySite(tmp_path, stack)
        else:
            yield TieredServer(request.getfixturevalue("service"), tmp_path, stack)
