"""Tests that the current server lists, loads and commits to the Iceberg catalogue of a released version.

`python -m tests.system.released.test_iceberg` writes the last archive with the code of this checkout. Its `jobs.json` has the
catalogue's responses.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.support import iceberg
from tests.support.commands import command
from tests.system.iceberg.lake import NAMESPACE, Table, expect, key_of
from tests.system.released.dump import differences, dump
from tests.system.released.make import local_server, pack
from tests.system.released.stores import recorded, resumed

pytestmark = pytest.mark.full

NAMES = ("iceberg-v0.40/schema8-local", "iceberg-v0.40/schema8-released")
FORMATS = ("1", "2", "3")
NESTED = [NAMESPACE, "größer / 100%"]  # its key needs escapes
VIEW = iceberg.path_of(NAMESPACE, "totals", "views")


def make() -> Path:
    """Kill a server with a table in each format, a registered table, a view, and a namespace with properties."""
    with local_server({}) as server:
        server.start().client().create_bucket(Bucket="lake")
        lake = Table(server)
        lake.catalog.create_namespace(NAMESPACE)
        expect(200, lake.send("POST", "namespaces", {"namespace": NESTED, "properties": {"owner": "ann"}}))
        for each in FORMATS:
            expect(200, lake.create(**{"format-version": each}))
            lake.append()
            lake.append()
            expect(204, lake.rename(f"v{each}"))
        twin = {"name": "registered", "metadata-location": lake.catalog.load(NAMESPACE, "v2")["metadata-location"]}
        expect(200, lake.send("POST", f"{iceberg.path_of(NAMESPACE)}/register", twin))
        lake.catalog.create_view(NAMESPACE, "totals")
        (server.cwd / "jobs.json").write_text(json.dumps(_responses(lake)))
        (server.cwd / "dump.json").write_text(json.dumps(dump(server.client()), sort_keys=True))
        server.kill9()
        return pack(NAMES[-1], server.cwd)


def _responses(lake: Table) -> dict[str, Any]:
    """Leave out `config`, which has the server's address."""
    own = iceberg.path_of(NAMESPACE)
    paths = ["namespaces", f"namespaces?parent={NAMESPACE}", iceberg.path_of(NESTED), f"{own}/tables", f"{own}/views"]
    paths += [VIEW, lake.named("registered").path, *(lake.named(f"v{each}").path for each in FORMATS)]
    return {path: expect(200, lake.send("GET", path)) | {"config": None} for path in paths}


@pytest.mark.parametrize("name", NAMES)
def test_the_catalogue_of_a_released_store_is_served_and_accepts_changes(name: str, tmp_path: Path) -> None:
    """It fails if the key of a namespace's properties is renamed."""
    with resumed(name, tmp_path, {}) as server:
        s3, lake = server.client(), Table(server)
        assert differences(recorded(tmp_path), dump(s3)) == []
        assert differences(recorded(tmp_path, "jobs.json"), _responses(lake)) == []

        expect(200, lake.send("POST", VIEW, {"updates": [iceberg.set_properties(comment="new")]}))
        expect(400, lake.named("registered").drop(purges=True))  # the files belong to v2
        expect(204, lake.named("registered").drop())
        for each in FORMATS:
            table = lake.named(f"v{each}")
            table.append()
            table.assert_whole(3)
            metadata = table.metadata()
            assert metadata["format-version"] == int(each)
            expect(204, table.drop(purges=True))
            assert not s3.list_objects_v2(Bucket="lake", Prefix=key_of(metadata["location"]))["KeyCount"]
        assert "errors 0" in command(server, "fsck", "--config", "bleepstore.yaml")[0]


if __name__ == "__main__":
    print(make())
