"""A server with the manual's address, bucket and narrow user, and the four clients that connect to it.

They all run in a network that has only loopback, so no client can reach another host.
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.clients.iceberg import manual
from tests.support.commands import administered
from tests.support.components import require_tool
from tests.support.iam_users import iam_of, new_user
from tests.support.namespaces import own_network
from tests.support.servers import RunningServer
from tests.support.signing import Keys

PROGRAMS = Path(__file__).with_name("programs")
BUCKET = "lake"
SHOWN_MAX = 6_000  # characters of a client's error or log
SPARK_ON_A_SMALL_MACHINE = """
spark.master local[2]
spark.driver.host 127.0.0.1
spark.driver.extraJavaOptions -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
spark.sql.shuffle.partitions 2
spark.sql.catalogImplementation in-memory
spark.ui.enabled false
spark.ui.showConsoleProgress false
"""
CLICKHOUSE_OFFLINE = """<clickhouse>
  <s3><use_environment_credentials>0</use_environment_credentials></s3>
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
</clickhouse>"""


class ClientError(Exception):
    """A client has reported an error. It is still running."""


@dataclass(frozen=True)
class Client:
    process: subprocess.Popen[str]
    log: Path

    def __call__(self, text: str) -> Any:
        """Run one SQL statement and return its rows, or run Python and return the value of its last expression."""
        assert self.process.stdin and self.process.stdout  # noqa: PT018 - only narrows the types
        print(json.dumps(text), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, f"the client has exited:\n{self.log.read_text(errors='replace')[-SHOWN_MAX:]}"
        reply = json.loads(line)
        if "error" in reply:
            raise ClientError(reply["error"][:SHOWN_MAX])
        return reply["result"]

    def script(self, text: str) -> list[Any]:
        """Run several SQL statements, and return the rows of each."""
        return [self(each) for each in manual.statements(text)]


@dataclass(frozen=True)
class Lake:
    server: RunningServer
    s3: Any  # root's boto3 client, to check the bucket independently of the clients
    analyst: Keys  # has exactly the manual's policy for the namespace `sales`

    @property
    def root(self) -> Keys:
        return Keys(self.server.access_key, self.server.secret_key)

    def keys(self, prefix: str) -> set[str]:
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=prefix)
        return {each["Key"] for page in pages for each in page.get("Contents", ())}

    @contextmanager
    def spark(self, keys: Keys) -> Iterator[Client]:
        jars = ",".join(map(str, require_tool("spark-iceberg", "libs").glob("*.jar")))
        (printed,) = manual.blocks("Spark", "properties")
        settings = re.sub(r"spark\.jars\.packages .*", f"spark.jars {jars}", with_keys(printed, keys))
        files = {"spark-defaults.conf": settings + SPARK_ON_A_SMALL_MACHINE}
        environ = {
            "JAVA_HOME": str(require_tool("java21", "lib/jvm")),
            "SPARK_CONF_DIR": ".",
            "SPARK_LOCAL_IP": "127.0.0.1",
            "PYSPARK_PYTHON": str(require_tool("spark", "bin/python")),
        }
        with self._client("spark", "spark", files, environ) as client:
            yield client

    @contextmanager
    def duckdb(self, keys: Keys) -> Iterator[Client]:
        with self._client("duckdb", "duckdb-iceberg", {}, {}) as client:
            client.script(with_keys(manual.blocks("DuckDB", "sql")[0], keys))
            yield client

    @contextmanager
    def clickhouse(self, keys: Keys) -> Iterator[Client]:
        with self._client("clickhouse", "clickhouse", {"config.xml": CLICKHOUSE_OFFLINE}, {}) as client:
            client.script(with_keys(manual.blocks("ClickHouse", "sql")[0], keys))
            yield client

    @contextmanager
    def pyiceberg(self, keys: Keys, *, signing_name: str | None = None, warehouse: str = BUCKET) -> Iterator[Client]:
        """Run Python with the names `catalog` and `pa`. It uses tokens, unless it has a name to sign for."""
        with_tokens, with_signatures = manual.blocks("PyIceberg", "python")[0], manual.blocks("Signatures", "python")[0]
        text = with_signatures.replace('"s3"', f'"{signing_name}"') if signing_name else with_tokens
        with self._client("pyiceberg", "pyiceberg", {}, {}) as client:
            client("import pyarrow as pa; from pyiceberg.catalog import load_catalog")
            client(with_keys(text, keys).replace(f'warehouse="{BUCKET}"', f'warehouse="{warehouse}"'))
            yield client

    def _client(
        self, name: str, component: str, files: Mapping[str, str], environ: Mapping[str, str]
    ) -> AbstractContextManager[Client]:
        folder = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=self.server.data_dir.parent))
        for file, content in files.items():
            (folder / file).write_text(content)
        return running_client(name, component, folder, environ)


@contextmanager
def running_lake(folder: Path, *flags: str) -> Iterator[Lake]:
    with own_network():
        server = RunningServer(folder / "data", flags, administered(), port=9000, workers=2)
        try:
            with closing(server.start().client()) as s3, closing(iam_of(server)) as iam:
                s3.create_bucket(Bucket=BUCKET)
                (policy,) = manual.blocks("Access", "json")
                yield Lake(server, s3, new_user(iam, "analyst", *json.loads(policy)["Statement"]))
        finally:
            server.kill9()


@contextmanager
def running_client(name: str, component: str, home: Path, environ: Mapping[str, str]) -> Iterator[Client]:
    """Run a client of programs/session.py during the block, then kill it with its children."""
    command = [require_tool(component, "bin/python"), PROGRAMS / "session.py", name]
    log = home / "client.log"
    with (
        log.open("w") as errors,
        subprocess.Popen(
            command, cwd=home, env={**environment(home), **environ}, text=True, start_new_session=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors,
        ) as process,
    ):  # fmt: skip
        try:
            yield Client(process, log)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def environment(home: Path) -> dict[str, str]:
    """Return variables without keys, a region or an endpoint, so that a client has only what the catalogue tells it."""
    return {
        "PATH": os.environ["PATH"],
        "LANG": "C.UTF-8",
        "HOME": str(home),
        "TMPDIR": str(home),
        "AWS_EC2_METADATA_DISABLED": "true",
        "DO_NOT_TRACK": "1",
    }


def with_keys(text: str, keys: Keys) -> str:
    return text.replace("ACCESS_KEY", keys.access_key).replace("SECRET_KEY", keys.secret_key)


def rows_of(pyiceberg: Client, table: str) -> list[list[Any]]:
    """Return the sorted rows of a table, as PyIceberg reads them."""
    return pyiceberg(f"sorted([*row.values()] for row in catalog.load_table({table!r}).scan().to_arrow().to_pylist())")


def prefix_of(pyiceberg: Client, table: str) -> str:
    """Return the prefix of the keys in a table's location."""
    return pyiceberg(f"catalog.load_table({table!r}).location()").removeprefix(f"s3://{BUCKET}/") + "/"
