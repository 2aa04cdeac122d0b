"""The server works with the lowest version of each dependency that pyproject.toml allows, because pip keeps those."""

from __future__ import annotations

import random
import subprocess
import tomllib

import pytest
import requests
from packaging.requirements import Requirement

from tests import ROOT
from tests.api.console.site import ConsoleServer, at
from tests.support.components import require_conda_python
from tests.support.installed import install
from tests.support.select import records, select
from tests.support.waiting import PATIENCE_S

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
DEVELOPMENT = ("test", "docs", "dist", "dev")
# The lowest OpenTelemetry needs an older protobuf than gRPC does, so it gets an installation of its own.
EXTRAS = {"traces": ["traces"]}
EXTRAS["others"] = [each for each in PROJECT["optional-dependencies"] if each not in (*DEVELOPMENT, "all", "traces")]
IMPORT_ALL = """
import importlib, pkgutil, bleepstore
for each in pkgutil.walk_packages(bleepstore.__path__, "bleepstore."):
    if not each.name.endswith(("__main__", ".traces")) and not each.name.startswith("bleepstore.testing"):
        importlib.import_module(each.name)
"""


def floors(extras):
    """Yield a pin for each requirement. pip refuses a lower bound that was never released, or that another excludes."""
    optional = (text for extra in extras for text in PROJECT["optional-dependencies"][extra])
    for each in map(Requirement, (*PROJECT["dependencies"], *optional)):
        if each.name != PROJECT["name"]:
            (lowest,) = (bound.version for bound in each.specifier if bound.operator == ">=")
            yield f"{each.name}=={lowest}"


@pytest.fixture
def python(request, tmp_path):
    (wheel,) = install(tmp_path).parent.glob("*.whl")
    venv, extras = tmp_path / "venv", EXTRAS[request.param]
    subprocess.run([require_conda_python("3.14"), "-m", "venv", venv], check=True)
    pip = [venv / "bin/pip", "install", "--quiet", "--no-compile"]
    subprocess.run([*pip, f"{wheel}[{','.join(extras)}]", *floors(extras)], check=True)
    return [str(venv / "bin/python")]


@pytest.mark.parametrize("python", ["others"], indirect=True)
def test_a_server_works_on_the_lowest_versions(python, new_server, tmp_path):
    site, body = ConsoleServer(server := new_server(workers=2).start()), random.Random(0).randbytes(3_000_000)
    bucket = site.bucket({"a.md": b"# Title", "k": b"1\n2\n"})
    for options in (
        {"ChecksumAlgorithm": "CRC32"},
        {"ChecksumAlgorithm": "CRC64NVME", "ServerSideEncryption": "AES256"},
    ):
        site.s3.put_object(Bucket=bucket, Key="large", Body=body, **options)
        assert site.s3.get_object(Bucket=bucket, Key="large", Range="bytes=7-")["Body"].read() == body[7:]
    assert records(select(site.s3, bucket, "SELECT COUNT(*) FROM S3Object", InputSerialization={"CSV": {}})) == b"2\n"
    assert "<h1>Title</h1>" in site.client().get(at(bucket, "/preview", key="a.md")).text
    assert "bleepstore_workers" in requests.get(f"{server.endpoint}/metrics", timeout=PATIENCE_S).text
    for command in ("fsck", "backup backups", "admin status", "completion bash"):
        server.run(*command.split())
    assert server.terminate() == 0
    subprocess.run([*python, "-c", IMPORT_ALL], cwd=tmp_path, env=server.environment(), check=True)


@pytest.mark.parametrize("python", ["traces"], indirect=True)
def test_traces_are_sent_on_the_lowest_versions(new_server, webhook):
    server = new_server(observability_traces_endpoint_url=webhook.url, observability_traces_sample_percent=100).start()
    server.client().list_buckets()
    assert server.terminate() == 0
    assert b"ListBuckets" in b"".join(each.body for each in webhook.accepted)
