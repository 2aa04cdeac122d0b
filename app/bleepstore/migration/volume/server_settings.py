"""Finds the settings of the MinIO server that have no effect in BleepStore, although something depends on them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from bleepstore.migration.volume.catalog import Catalog
from bleepstore.migration.volume.documents import from_json, from_msgpack
from bleepstore.migration.volume.obstacles import parsing

CONFIG: Final = "config/config.json"
POOLS: Final = "pool.bin"
ROOT_ACCESS: Final = "root-access"
CORS: Final = "cors"
OPENID: Final = "openid"
OPENID_ROLES: Final = "openid-roles"

# The kinds of setting, with the grants that mean something else without them.
RESTRICTS: Final = {
    "ldap": ("identities",),
    "etcd": ("identities",),
    "plugins": ("identities", "policy"),
    "config": ("identities", "policy"),  # the stored settings cannot be read, and may include any of the others
    OPENID: (),
    "targets": (),
}

_KINDS: Final = {
    "identity_ldap": "ldap", "etcd": "etcd", "policy_plugin": "plugins", "policy_opa": "plugins",
    "identity_plugin": OPENID, "identity_openid": OPENID, "identity_tls": OPENID,
    "notify_": "targets", "audit_": "targets", "logger_": "targets", "lambda_": "targets",
}  # fmt: skip
_ADDRESS: Final = re.compile(r"(^|_)(url|endpoints?|brokers?|addr|address|dsn_string|connection_string)(_|$)")
_ROLES: Final = re.compile(r"(^|openid_)(role_policy|claim_prefix|vendor)")


class Unsupported(NamedTuple):
    name: str
    kind: str
    value: str = ""  # only if it is no secret


def stored(catalog: Catalog) -> list[Unsupported]:
    """Return what `mc admin config set` has set. Raises: Obstacle."""
    found = parse(catalog.system_document(CONFIG) or b"{}")
    if catalog.system_document("config/site-replication/state.json"):
        found.append(Unsupported("site replication", "targets"))
    return found


def parse(document: bytes) -> list[Unsupported]:
    """The document maps each subsystem to its targets, and those to lists of keys and values. Raises: Obstacle."""
    found = []
    with parsing("it"):
        for subsystem, targets in from_json(document).items():
            for target, pairs in (targets or {}).items():
                values = {each["key"]: each["value"] for each in pairs or () if each["value"]}
                name = subsystem if target == "_" else f"{subsystem}:{target}"
                if subsystem == "api" and values.get("root_access") == "off":
                    found.append(Unsupported("api root_access=off", ROOT_ACCESS))
                if subsystem == "api" and (origins := values.get("cors_allow_origin", "*")) != "*":
                    found.append(Unsupported("api cors_allow_origin", CORS, origins))
                if values.get("enable") != "off" and any(map(_ADDRESS.search, values)) and (kind := _kind(subsystem)):
                    found.append(
                        Unsupported(name, OPENID_ROLES if any(map(_ROLES.search, values)) and kind == OPENID else kind)
                    )
    return found


def in_variables(ignored: Iterable[tuple[str, str]]) -> Iterator[Unsupported]:
    """Judge the names and values of MinIO's variables that BleepStore ignores."""
    for name, value in ignored:
        setting = name.removeprefix("MINIO_").lower()
        if (setting, value.lower()) == ("api_root_access", "off"):
            yield Unsupported(f"{name}=off", ROOT_ACCESS)
        elif (kind := _kind(setting)) == "targets" or setting == "identity_tls_enable":
            if "_enable" in setting and value.lower() not in ("off", "false", "0"):
                yield Unsupported(name, kind)
        elif kind and (_ADDRESS.search(setting) or _ROLES.search(setting)):
            yield Unsupported(name, OPENID_ROLES if _ROLES.search(setting) else kind)


def has_several_pools(catalog: Catalog) -> bool:
    """Raises: Obstacle."""
    stored = catalog.system_object(POOLS)
    with parsing("it"):
        return stored is not None and len(from_msgpack(stored[4:])["pls"] or ()) > 1


def _kind(subsystem: str) -> str:
    return next((kind for prefix, kind in _KINDS.items() if subsystem.startswith(prefix)), "")
