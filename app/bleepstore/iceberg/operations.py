"""The catalogue's endpoints. Source: Iceberg's REST specification; specs/iceberg.md."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final, NamedTuple
from urllib.parse import unquote

from bleepstore.core import lookup
from bleepstore.core.mode import Effect
from bleepstore.domain.names import shown
from bleepstore.iceberg import credentials, memory, namespaces, pointers, shapes, tables, tokens
from bleepstore.iceberg.call import Call, json_response
from bleepstore.iceberg.catalog import Loaded
from bleepstore.iceberg.commits import failed
from bleepstore.iceberg.errors import (
    AlreadyExistsException,
    BadRequestException,
    NoSuchNamespaceException,
    NoSuchWarehouseException,
)
from bleepstore.iceberg.names import SEPARATOR, Name, key_of
from bleepstore.iceberg.objects import PAGE_MAX
from bleepstore.iceberg.pointers import TABLE, VIEW, Kind, Pointer
from bleepstore.iceberg.shapes import FLAG, NAME, PROPERTIES, TEXTS, all_of, record, such_that
from bleepstore.s3.internal_client import Refused
from bleepstore.s3.request import S3Response

REPORT_MAX_BYTES: Final = 1 << 20
NAMES_MAX_BYTES: Final = 64 << 10  # of a request to register or to rename
NAMESPACE_MAX_BYTES: Final = 2 * namespaces.PROPERTIES_MAX_BYTES  # of a request to create or to change one
_WAREHOUSE: Final = re.compile(r"(?:s3[an]?://|arn:aws[\w-]*:s3tables:[^/]*:bucket/)?([^/]+)/?")
_NAMESPACE: Final = all_of(TEXTS, such_that(bool, "a list of at least one name"))
_IDENTIFIER: Final = record({"namespace": _NAMESPACE, "name": NAME})
_CREATE_NAMESPACE: Final = record({"namespace": _NAMESPACE, "properties?": PROPERTIES})
_UPDATE_NAMESPACE: Final = record({"updates?": PROPERTIES, "removals?": TEXTS})
_REGISTER: Final = record({"name": NAME, "metadata-location": NAME, "overwrite?": FLAG})
_RENAME: Final = record({"source": _IDENTIFIER, "destination": _IDENTIFIER})


def get_config(call: Call) -> S3Response:
    warehouse = call.request.query.get("warehouse") or ""
    found = _WAREHOUSE.fullmatch(warehouse)
    if found is None:
        raise BadRequestException(f'Set warehouse to the name of a bucket, without a path. It is "{shown(warehouse)}".')
    bucket = lookup.find_bucket(call.request.store.metadata, found[1])
    if bucket is None:
        raise NoSuchWarehouseException(f'The warehouse must be a bucket, and there is none called "{shown(found[1])}".')
    # Java would otherwise renew its token by presenting that token.
    defaults = credentials.endpoint(call.request) | {"token-exchange-enabled": "false"}
    served = [f"{each.method} /v1/{each.path}" for each in OPERATIONS if each.path.startswith("{prefix}")]
    return json_response({"defaults": defaults, "overrides": {"prefix": bucket.name}, "endpoints": served})


def list_namespaces(call: Call) -> S3Response:
    parent = call.request.query.get("parent") or ""
    try:
        return _namespaces_in(call, parent)
    except NoSuchNamespaceException, Refused:
        if unquote(parent) == parent:
            raise
        return _namespaces_in(call, unquote(parent))  # PyIceberg encodes it twice


def _namespaces_in(call: Call, parent: str) -> S3Response:
    levels = tuple(parent.split(SEPARATOR)) if parent else ()
    names, token = namespaces.contents(call.objects, levels, None, _paging(call))
    return json_response({"namespaces": [[*levels, name] for name in names], "next-page-token": token})


def create_namespace(call: Call) -> S3Response:
    body = call.body(_CREATE_NAMESPACE, NAMESPACE_MAX_BYTES)
    created = {"namespace": body["namespace"], "properties": body.get("properties", {})}
    response = json_response(created)
    namespaces.create(call.objects, tuple(body["namespace"]), created["properties"])
    return response


def load_namespace(call: Call) -> S3Response:
    return json_response({"namespace": call.namespace, "properties": namespaces.load(call.objects, call.namespace)[0]})


def namespace_exists(call: Call) -> None:
    namespaces.load(call.objects, call.namespace)


def update_namespace(call: Call) -> S3Response:
    call.objects.require_replaceable(key_of(call.namespace))
    body = call.body(_UPDATE_NAMESPACE, NAMESPACE_MAX_BYTES)
    return json_response(
        namespaces.update(call.objects, call.namespace, body.get("updates", {}), body.get("removals", []))
    )


def drop_namespace(call: Call) -> None:
    namespaces.drop(call.objects, call.namespace)


def list_names(call: Call) -> S3Response:
    namespace = call.namespace
    names, token = namespaces.contents(call.objects, namespace, call.kind, _paging(call))
    return json_response(
        {"identifiers": [{"namespace": namespace, "name": name} for name in names], "next-page-token": token}
    )


def create(call: Call) -> S3Response:
    namespaces.load(call.objects, call.namespace)  # a stranger to the namespace is denied before the body is read
    body = call.body(call.kind.create_shape)
    name, commit = Name(call.namespace, body["name"]), memory.sized(call.work_bytes, call.kind.creation, body)
    if body.get("location"):
        commit["updates"].append({"action": "set-location", "location": body["location"]})
    is_staged = call.kind is TABLE and body.get("stage-create")
    return _with_access(call, name, (call.catalog.stage if is_staged else call.catalog.create)(name, commit))


def register(call: Call) -> S3Response:
    body = call.body(_REGISTER, NAMES_MAX_BYTES)
    name = Name(call.namespace, body["name"])
    if body.get("overwrite"):
        call.require_literal()
    loaded = call.catalog.register(name, body["metadata-location"], overwrite=body.get("overwrite", False))
    return _with_access(call, name, loaded)


def load(call: Call) -> S3Response:
    loaded = call.catalog.show(call.name, only_referenced=_choice(call, "snapshots", "all", "refs") == "refs")
    call.memory.admit(loaded.file.text)
    return _with_access(call, call.name, loaded)


def exists(call: Call) -> None:
    pointers.require(call.objects, call.name, call.kind)


def commit(call: Call) -> S3Response:
    call.objects.require_replaceable(call.name.key)
    body = call.body(call.kind.rules.shape)
    if not tables.is_creation(body):
        if all("uuid" not in each for each in body.get("requirements", ())):
            call.require_literal()
        return _result(call.catalog.commit(call.name, body))
    try:
        return _result(call.catalog.create(call.name, body))
    except AlreadyExistsException as error:
        if error.fields["taken_by"] == VIEW.title:
            raise
        raise failed(f"table already exists: {call.name}") from None


def rename(call: Call) -> None:
    body = call.body(_RENAME, NAMES_MAX_BYTES)
    call.catalog.rename(*(Name(tuple(body[end]["namespace"]), body[end]["name"]) for end in ("source", "destination")))


def drop(call: Call) -> None:
    purges = _choice(call, "purgeRequested", "false", "true") == "true" and call.kind is TABLE
    (call.catalog.purge if purges else call.catalog.drop)(call.name)


def unregister(call: Call) -> S3Response:
    return _result(call.catalog.unregister(call.name))


def load_credentials(call: Call) -> S3Response:
    if staged := call.request.query.get(credentials.STAGED):
        namespaces.load(call.objects, call.namespace)  # whoever may do that could stage a table there again
        pointer = Pointer("", 0, staged, call.objects.bucket, is_managed=False, kind=TABLE)
    else:
        pointer = pointers.require(call.objects, call.name, TABLE)
    return json_response({"storage-credentials": credentials.for_table(call, call.name, pointer)})


def report_metrics(call: Call) -> None:
    """The report is discarded."""
    exists(call)
    call.read(REPORT_MAX_BYTES)


def _result(loaded: Loaded, more: shapes.Json | None = None) -> S3Response:
    """Embed the metadata file as it is."""
    fields = shapes.encode({"metadata-location": loaded.pointer.file or None, **(more or {})})
    before = b'%b,"metadata":' % fields[:-1]
    response = json_response(memory.embedding(before, loaded.file.text, b"}"))
    response.content_length = len(before) + len(loaded.file.text) + 1
    return response


def _with_access(call: Call, name: Name, loaded: Loaded) -> S3Response:
    is_wanted = call.kind is TABLE and credentials.is_wanted(call.request)
    vended = credentials.for_table(call, name, loaded.pointer) if is_wanted else []
    return _result(loaded, {"config": vended[0]["config"], "storage-credentials": vended} if vended else {"config": {}})


def _choice(call: Call, name: str, *choices: str) -> str:
    """Return a query parameter. The first choice is the default."""
    value = (call.request.query.get(name) or choices[0]).lower()
    if value not in choices:
        raise BadRequestException(f"The parameter {name} must be {' or '.join(choices)}.")
    return value


def _paging(call: Call) -> namespaces.Paging:
    token, size = call.request.query.get("pageToken"), call.request.query.get("pageSize") or str(PAGE_MAX)
    if not re.fullmatch("[1-9][0-9]{0,9}", size):
        raise BadRequestException("The parameter pageSize must be a positive number.")
    return namespaces.Paging() if token is None else namespaces.Paging(token, int(size))


class Operation(NamedTuple):
    """`path` follows /v1/. A view that returns None responds with 204."""

    name: str
    method: str
    path: str
    view: Callable[[Call], S3Response | None]
    kind: Kind = TABLE

    @property
    def drops(self) -> bool:
        return self.method == "DELETE" or self.view is unregister

    @property
    def effect(self) -> Effect:
        return (
            Effect.READ
            if self.method in ("GET", "HEAD") or self.view in (tokens.issue, report_metrics)
            else Effect.WRITE
        )


def _of_kind(kind: Kind, register_path: str) -> tuple[Operation, ...]:
    title, word = kind.title, kind.title.lower()
    many = f"{_ONE_NAMESPACE}/{word}s"
    one = f"{many}/{{{word}}}"
    return (
        Operation(f"List{title}s", "GET", many, list_names, kind),
        Operation(f"Create{title}", "POST", many, create, kind),
        Operation(f"Register{title}", "POST", f"{_ONE_NAMESPACE}/{register_path}", register, kind),
        Operation(f"Load{title}", "GET", one, load, kind),
        Operation(f"{title}Exists", "HEAD", one, exists, kind),
        Operation(f"Update{title}", "POST", one, commit, kind),
        Operation(f"Drop{title}", "DELETE", one, drop, kind),
        Operation(f"Rename{title}", "POST", f"{{prefix}}/{word}s/rename", rename, kind),
    )


_ONE_NAMESPACE: Final = "{prefix}/namespaces/{namespace}"
_ONE_TABLE: Final = f"{_ONE_NAMESPACE}/tables/{{table}}"
GET_TOKEN: Final = Operation("GetToken", "POST", "oauth/tokens", tokens.issue)
OPERATIONS: Final = (
    Operation("GetConfig", "GET", "config", get_config),
    GET_TOKEN,
    Operation("ListNamespaces", "GET", "{prefix}/namespaces", list_namespaces),
    Operation("CreateNamespace", "POST", "{prefix}/namespaces", create_namespace),
    Operation("LoadNamespace", "GET", _ONE_NAMESPACE, load_namespace),
    Operation("NamespaceExists", "HEAD", _ONE_NAMESPACE, namespace_exists),
    Operation("DropNamespace", "DELETE", _ONE_NAMESPACE, drop_namespace),
    Operation("UpdateNamespace", "POST", f"{_ONE_NAMESPACE}/properties", update_namespace),
    *_of_kind(TABLE, "register"),
    Operation("UnregisterTable", "POST", f"{_ONE_TABLE}/unregister", unregister),
    Operation("LoadCredentials", "GET", f"{_ONE_TABLE}/credentials", load_credentials),
    Operation("ReportMetrics", "POST", f"{_ONE_TABLE}/metrics", report_metrics),
    *_of_kind(VIEW, "register-view"),
)
