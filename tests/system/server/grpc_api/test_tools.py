"""The generated code, the health service, and the examples in docs/connect/grpc.md."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests import ROOT
from tests.support.components import WITH_CONDA, require, require_python
from tests.support.grpc_client import MIB
from tests.support.servers import ACCESS_KEY, SECRET_KEY
from tests.support.waiting import PATIENCE_S
from tests.system.server.grpc_api import stubs
from tests.system.server.grpc_api.conftest import Start, port_of, status_of

pytestmark = pytest.mark.ci


def test_the_generated_code_is_current(tmp_path: Path) -> None:
    require_python("grpc_tools", "grpcio-tools")
    generated = {path.name: path.read_text() for path in stubs.generate(tmp_path)}
    committed = {path.name: path.read_text() for path in (ROOT / "app" / stubs.PACKAGE).glob("object_store*")}
    assert generated == committed, "run python -m tests.system.server.grpc_api.stubs"


@pytest.mark.full
def test_health_is_reported_until_the_server_stops(start: Start) -> None:
    from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
    from grpc_health.v1.health_pb2_grpc import HealthStub

    server, client = start()
    health = HealthStub(client.channel)
    assert health.Check(HealthCheckRequest(service="bleepstore.v1.ObjectStore")).status == HealthCheckResponse.SERVING
    assert status_of(lambda: health.Check(HealthCheckRequest(service="other"))) == "NOT_FOUND"
    watch = health.Watch(HealthCheckRequest())
    assert next(watch).status == HealthCheckResponse.SERVING
    server.process.terminate()
    assert {each.status for each in watch} == {HealthCheckResponse.NOT_SERVING}
    assert server.process.wait(PATIENCE_S) == 0


@pytest.mark.full
def test_the_examples_of_the_manual_work(start: Start, tmp_path: Path) -> None:
    tools = Path(require("grpcurl", how=WITH_CONDA)).parent
    server, client = start()
    manual = (ROOT / "docs/connect/grpc.md").read_text().replace(":9003", f":{port_of(server)}")
    (shell,) = re.findall(r"```sh\n(grpcurl.*?)```", manual, re.DOTALL)
    (python,) = re.findall(r"```python\n(.*?)```", manual, re.DOTALL)
    (tmp_path / "model.bin").write_bytes(bytes(3 * MIB))
    environ = {"PATH": f"{tools}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT / "app")}
    environ |= {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
    said = subprocess.check_output(["sh", "-ec", shell], env=environ, text=True)
    assert all(text in said for text in ("rpc BatchGet", '"SERVING"', '"data": "aGVsbG8="'))
    said = subprocess.check_output([sys.executable, "-c", python], env=environ, cwd=tmp_path, text=True)
    assert "hello.txt 0 5" in said
    assert client.get("samples", "model.bin") == (tmp_path / "copy.bin").read_bytes() == bytes(3 * MIB)
