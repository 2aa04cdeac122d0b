"""A table whose snapshots have files, as a client would write it."""

from __future__ import annotations

import json
import random
from dataclasses import dataclass, replace
from typing import Any, Self

from tests.support import iceberg
from tests.support.servers import RunningServer, boto_client
from tests.support.signing import Keys
from tests.system.server.wire import Answer

NAMESPACE = "sales"
VENDED = (("X-Iceberg-Access-Delegation", "vended-credentials"),)
DATA_BYTES = 70_000  # too large to be inline

type Json = dict[str, Any]


@dataclass(frozen=True)
class Table:
    server: RunningServer
    bucket: str = "lake"
    name: str = "orders"

    @classmethod
    def created(cls, server: RunningServer, bucket: str = "lake", **properties: str) -> Self:
        """Create the namespace and the table in a bucket that exists."""
        table = cls(server, bucket)
        table.catalog.create_namespace(NAMESPACE)
        expect(200, table.create(**properties))
        return table

    @property
    def path(self) -> str:
        return str(iceberg.path_of(NAMESPACE, self.name))

    @property
    def catalog(self) -> Any:
        return iceberg.Catalog(self.server.port, self.bucket, Keys(self.server.access_key, self.server.secret_key))

    def on(self, server: RunningServer) -> Self:
        return replace(self, server=server)

    def named(self, name: str) -> Self:
        return replace(self, name=name)

    def send(self, method: str, path: str, body: Json | None = None, headers: Any = ()) -> Answer:
        answer: Answer = self.catalog.send(method, path, body, headers)
        return answer

    def create(self, **properties: str) -> Answer:
        body = {"name": self.name, "schema": iceberg.SCHEMA, "properties": properties}
        return self.send("POST", f"namespaces/{NAMESPACE}/tables", body)

    def load(self) -> Answer:
        return self.send("GET", self.path)

    def metadata(self) -> Json:
        return dict(expect(200, self.load())["metadata"])

    def add_snapshot(self, base: Json, number: int) -> Answer:
        """Commit the snapshot with the id `number`, unless the branch has moved since the metadata `base`."""
        commit = iceberg.append(base, number)
        commit["requirements"].append({"type": "assert-table-uuid", "uuid": base["table-uuid"]})
        return self.send("POST", self.path, commit)

    def set_property(self, name: str, value: str = "set") -> Answer:
        return self.send("POST", self.path, {"requirements": [], "updates": [iceberg.set_properties(**{name: value})]})

    def rename(self, name: str) -> Answer:
        source, destination = ({"namespace": [NAMESPACE], "name": each} for each in (self.name, name))
        return self.send("POST", "tables/rename", {"source": source, "destination": destination})

    def drop(self, *, purges: bool = False) -> Answer:
        return self.send("DELETE", f"{self.path}?purgeRequested={json.dumps(purges)}")

    def vended(self) -> Any:
        """Return a boto3 client with the credentials that the catalogue gives for this table."""
        loaded = self.send("GET", self.path, headers=VENDED)
        config = expect(200, loaded)["storage-credentials"][0]["config"]
        keys = config["s3.access-key-id"], config["s3.secret-access-key"]
        return boto_client(self.server.endpoint, *keys, token=config["s3.session-token"])

    def append(self) -> None:
        """Write the next snapshot's files with vended credentials, and commit it."""
        base, s3 = self.metadata(), self.vended()
        number = len(base.get("snapshots", ())) + 1
        for key, body in _files(base, number).items():
            s3.put_object(Bucket=self.bucket, Key=key, Body=body)
        expect(200, self.add_snapshot(base, number))

    def assert_whole(self, snapshots: int) -> None:
        """Assert that the table has the history that `append` writes, and that vended credentials read its files."""
        loaded, s3 = expect(200, self.load()), self.vended()
        metadata = loaded["metadata"]
        assert history(metadata) == list(range(1, snapshots + 1)), metadata
        stored = s3.get_object(Bucket=self.bucket, Key=key_of(loaded["metadata-location"]))["Body"].read()
        assert json.loads(stored) == metadata, "the metadata file differs from the response"
        for number in history(metadata):
            for key, body in _files(metadata, number).items():
                assert s3.get_object(Bucket=self.bucket, Key=key)["Body"].read() == body, f"{key} differs"


def expect(status: int, answer: Answer) -> Any:
    assert answer.status == status, f"expected {status}, but got {answer}"
    return answer.json if answer.body else None


def history(metadata: Json) -> list[int]:
    """Return the ids of the current snapshot and its ancestors, oldest first."""
    parents = {each["snapshot-id"]: each.get("parent-snapshot-id") for each in metadata.get("snapshots", ())}
    found, current = [], metadata.get("current-snapshot-id")
    while current in parents:
        found.append(current)
        current = parents.pop(current)
    return found[::-1]


def key_of(location: str) -> str:
    return location.split("/", 3)[3]


def _files(metadata: Json, number: int) -> dict[str, bytes]:
    folder = key_of(metadata["location"])
    data = random.Random(number).randbytes(DATA_BYTES)
    return {f"{folder}/data/{number}.parquet": data, f"{folder}/metadata/snap-{number}.avro": b"list %d" % number}
