"""A small client for Iceberg's REST catalogue, and the JSON that tests send to it."""

from __future__ import annotations

import json
from dataclasses import dataclass, field, replace
from urllib.parse import quote, urlencode

from tests.support.signing import Draft, Keys, sign
from tests.system.server.wire import ask, get

BASE = "/_iceberg/v1"
SCHEMA = {
    "type": "struct",
    "fields": [
        {"id": 1, "name": "id", "required": True, "type": "long"},
        {"id": 2, "name": "note", "required": False, "type": "string"},
    ],
}


def view_version(sql="select 1", dialect="spark"):
    query = {"type": "sql", "sql": sql, "dialect": dialect}
    fields = {"version-id": 1, "timestamp-ms": 1, "schema-id": 0, "summary": {}, "default-namespace": []}
    return fields | {"representations": [query]}


def set_properties(**properties):
    return {"action": "set-properties", "updates": properties}


def append(metadata, snapshot_id, branch="main"):
    """Return the commit that adds a snapshot to a branch, as it is in `metadata`."""
    parent = metadata["refs"].get(branch, {}).get("snapshot-id")
    snapshot = {
        "snapshot-id": snapshot_id,
        "timestamp-ms": metadata["last-updated-ms"],
        "manifest-list": f"{metadata['location']}/metadata/snap-{snapshot_id}.avro",
        "summary": {"operation": "append"},
    }
    if parent is not None:
        snapshot["parent-snapshot-id"] = parent
    if metadata["format-version"] >= 2:
        snapshot["sequence-number"] = metadata["last-sequence-number"] + 1
    if metadata["format-version"] >= 3:
        snapshot |= {"first-row-id": metadata["next-row-id"], "added-rows": 10}
    return {
        "requirements": [{"type": "assert-ref-snapshot-id", "ref": branch, "snapshot-id": parent}],
        "updates": [
            {"action": "add-snapshot", "snapshot": snapshot},
            {"action": "set-snapshot-ref", "ref-name": branch, "type": "branch", "snapshot-id": snapshot_id},
        ],
    }


def path_of(namespace, name=None, kind="tables"):
    """`namespace` is a name, or a list of levels."""
    levels = quote(namespace if isinstance(namespace, str) else "\x1f".join(namespace), safe="")
    return f"namespaces/{levels}" + ("" if name is None else f"/{kind}/{quote(name, safe='')}")


def ask_token(port, *headers, **form):
    body = urlencode({"grant_type": "client_credentials", **form}).encode()
    return ask(port, get(f"{BASE}/oauth/tokens", *headers, method="POST", body=body))


def ok(answer):
    """Return the JSON of a successful response, if it has any."""
    assert answer.status < 300, answer.body
    return answer.json if answer.body else None


def refusal(answer):
    """Return the status and the type of an error."""
    assert answer.status >= 400, answer.body
    assert answer.json["error"]["code"] == answer.status, answer.body
    return answer.status, answer.json["error"]["type"]


@dataclass(frozen=True)
class Catalog:
    """It signs with `keys`. Without them, it sends only `headers`."""

    port: int
    bucket: str
    keys: Keys | None = field(default=None, repr=False)
    headers: tuple[tuple[str, str], ...] = ()

    def with_token(self):
        token = ok(ask_token(self.port, client_id=self.keys.access_key, client_secret=self.keys.secret_key))
        return replace(self, keys=None, headers=(("authorization", f"Bearer {token['access_token']}"),))

    def send(self, method, path, body=None, headers=()):
        """Return the answer. `path` follows the bucket, unless it begins with a slash. `body` is JSON or bytes."""
        target = BASE + path if path.startswith("/") else f"{BASE}/{self.bucket}/{path}"
        data = body if isinstance(body, bytes) else b"" if body is None else json.dumps(body).encode()
        sent = [*self.headers, *headers]
        if self.keys is None:
            return ask(self.port, get(target, *map(": ".join, sent), method=method, body=data), method)
        return ask(self.port, sign(Draft(method, target, sent, data), self.keys).wire(), method)

    def create_namespace(self, *levels):
        return ok(self.send("POST", "namespaces", {"namespace": levels}))

    def create_table(self, namespace, name, **fields):
        """The names of `fields` have "_" for "-"."""
        body = {"name": name, "schema": SCHEMA} | {key.replace("_", "-"): value for key, value in fields.items()}
        return ok(self.send("POST", f"{path_of(namespace)}/tables", body))

    def create_view(self, namespace, name, **properties):
        body = {"name": name, "schema": SCHEMA, "view-version": view_version(), "properties": properties}
        return ok(self.send("POST", f"{path_of(namespace)}/views", body))

    def load(self, namespace, name, kind="tables"):
        return ok(self.send("GET", path_of(namespace, name, kind)))
