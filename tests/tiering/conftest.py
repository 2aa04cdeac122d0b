from __future__ import annotations

import re
import secrets
import urllib.request
from contextlib import ExitStack

import pytest

from tests.support import gateways, tiers
from tests.support.fault_proxy import FaultProxy
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until

BUCKET = "tiered"


class Site:
    """A cold tier on another BleepStore, behind a proxy that can inject faults, and the server that uses it."""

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
        self.server, self.s3 = server, server.start().client()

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
        wait_until(lambda: (now := self.metrics())["hwm"] == now["lwm"], "the shipper")


@pytest.fixture(scope="session")
def service(server, s3):
    s3.create_bucket(Bucket=gateways.BUCKET)
    return server


@pytest.fixture
def site(service, tmp_path):
    with ExitStack() as stack:
        yield Site(service, tmp_path, stack)
