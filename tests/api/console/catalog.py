"""Fills a bucket's Iceberg catalogue through its REST API."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from tests.api.console.site import ROOT, ConsoleServer
from tests.support.iceberg import Catalog, ok, path_of, view_version
from tests.support.signing import Keys


def column(number: int, name: str, kind: object, **more: object) -> dict[str, object]:
    return {"id": number, "name": name, "type": kind, "required": False, **more}


COLUMNS = [
    column(1, "id", "long", required=True),
    column(2, "placed", "timestamptz", doc="When the customer paid"),
    column(3, "address", {"type": "struct", "fields": [column(6, "city", "string")]}),
    column(4, "prices", {"type": "list", "element-id": 7, "element": "decimal(9, 2)", "element-required": True}),
    column(
        5,
        "labels",
        {"type": "map", "key-id": 8, "key": "string", "value-id": 9, "value": "int", "value-required": False},
    ),
]
BY_DAY = {"fields": [{"source-id": 2, "name": "placed_day", "transform": "day"}]}
SQL = "SELECT id\nFROM sales.orders\nWHERE address.city <> 'Oslo'"


class Lake:
    """A new bucket. Names are dotted, as in "sales.orders"."""

    def __init__(self, site: ConsoleServer, *namespaces: str, name: str = "") -> None:
        self.site, self.bucket = site, site.bucket(name=name)
        self._catalog = Catalog(site.server.port, self.bucket, Keys(*ROOT))
        for each in namespaces:
            self._catalog.create_namespace(*each.split("."))

    def table(self, name: str, snapshots: int = 0, **more: object) -> dict[str, Any]:
        """Return the catalogue's last response. The snapshots have the ids from 1001 on, and the first has a tag."""
        path, last = _place(name, "tables")
        schema = {"type": "struct", "fields": COLUMNS}
        created = self._post(path, {"name": last, "schema": schema, "partition-spec": BY_DAY, **more})
        if not snapshots:
            return created
        updates = [
            *(
                {"action": "add-snapshot", "snapshot": _snapshot(created["metadata"], at + 1)}
                for at in range(snapshots)
            ),
            {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": 1_000 + snapshots},
            {"action": "set-snapshot-ref", "ref-name": "audited", "type": "tag", "snapshot-id": 1_001},
        ]
        return self._post(f"{path}/{quote(last, safe='')}", {"requirements": [], "updates": updates})

    def view(self, name: str) -> dict[str, Any]:
        path, last = _place(name, "views")
        schema = {"type": "struct", "schema-id": 0, "fields": COLUMNS[:1]}
        return self._post(path, {"name": last, "schema": schema, "view-version": view_version(SQL), "properties": {}})

    def set_rules(self, **rules: dict[str, object]) -> None:
        """Each rule expires all objects after 30 days, unless it says otherwise. None removes a field."""
        usual = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 30}}
        whole = [
            {k: v for k, v in {"ID": name, **usual, **each}.items() if v is not None} for name, each in rules.items()
        ]
        self.site.s3.put_bucket_lifecycle_configuration(Bucket=self.bucket, LifecycleConfiguration={"Rules": whole})

    def _post(self, path: str, document: object) -> dict[str, Any]:
        return ok(self._catalog.send("POST", path, document))


def _place(name: str, kind: str) -> tuple[str, str]:
    *levels, last = name.split(".")
    return f"{path_of(levels)}/{kind}", last


def _snapshot(metadata: dict[str, Any], number: int) -> dict[str, object]:
    counts = {"added-records": 1_200, "total-records": 1_200 * number, "total-files-size": 48_000 * number}
    return {
        "snapshot-id": 1_000 + number,
        "sequence-number": number,
        "timestamp-ms": metadata["last-updated-ms"] + number,
        "manifest-list": f"{metadata['location']}/metadata/snap-{number}.avro",
        "summary": {"operation": "append", **{name: str(count) for name, count in counts.items()}},
    }
