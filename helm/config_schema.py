"""Generates the `config` part of values.schema.json from the definitions of the server's settings."""

from __future__ import annotations

from typing import Any

from bleepstore.config import all_settings
from bleepstore.config.kinds import AutoOr, Choice, Flag, FlagOr, Integer, Kind, Size, TextList, UnlimitedOr
from bleepstore.config.sections.notifications import Targets
from bleepstore.config.sections.trash import Keep
from bleepstore.config.values.backends import Backends
from bleepstore.config.values.buckets import DefaultBuckets
from bleepstore.config.values.users import Users

# Settings that users must not put into `config`: other values of the chart set them, or they would not fit the pod's
# volumes and ports. A trailing dot stands for all settings below that name.
DECIDED = (
    "server.host", "server.port", "server.console_bind", "server.admin_bind", "server.domain", "server.default_buckets", "server.shutdown_timeout_s", "server.tls.",
    "server.website_bind", "server.website_domain", "server.grpc_bind", "client.",
    "auth.access_key", "auth.access_key_file", "auth.secret_key", "auth.secret_key_file", "auth.users",
    "auth.admin_token", "auth.admin_token_file", "auth.identity_key", "auth.identity_key_file", "auth.former_identity_key",
    "auth.former_identity_key_file",
    "metadata.engine", "metadata.sqlite.path", "metadata.rocksdb.path", "metadata.local.root_dir",
    "storage.backend", "storage.local.root_dir", "storage.memory.snapshot_path", "storage.sqlite.",
    "storage.aws.", "storage.gcp.", "storage.azure.", "storage.erasure.disks", "storage.tiered.cold", "storage.origins",
    "cluster.node_id", "cluster.peers", "cluster.discovery", "cluster.expected_nodes", "cluster.bind_addr",
    "cluster.advertise_addr", "cluster.data_dir", "cluster.secret", "cluster.secret_file", "cluster.zone",
    "backup.repository", "backup.endpoint_url", "backup.every_s", "backup.keep", "backup.metadata_only",
    "encryption.keys", "encryption.keys_file",
    "observability.health_check", "observability.metrics", "observability.metrics_bind", "observability.metrics_token",
    "observability.metrics_token_file",
)  # fmt: skip

_NUMBER_IN_TEXT = {"type": ["integer", "string"]}


def config_schema() -> dict[str, Any]:
    """Return the schema of `config`, with the sections in the order of the server's configuration file.

    The schema rejects unknown names, and the names in DECIDED.
    """
    root = _section()
    for setting in all_settings().values():
        if not is_decided(setting.path):
            *sections, name = setting.path.split(".")
            place = root
            for section in sections:
                place = place["properties"].setdefault(section, _section())
            place["properties"][name] = {**schema_of(setting.kind), "description": setting.help}
    return root | {"description": "Server settings, except those that the chart derives from other values."}


def is_decided(path: str) -> bool:
    return any(path.startswith(name) if name.endswith(".") else path == name for name in DECIDED)


def schema_of(kind: Kind[Any]) -> dict[str, Any]:
    """Return the schema of the values that a kind of setting accepts in a configuration file.

    Where an exact schema would be long it accepts more, because the server checks the values again.
    """
    match kind:
        case Flag():
            return {"type": "boolean"}
        case FlagOr():
            return {"enum": [True, False, kind.word]}
        case Integer():
            return {"type": "integer", "minimum": kind.minimum, "maximum": kind.maximum}
        case Size():
            return dict(_NUMBER_IN_TEXT)
        case AutoOr() | UnlimitedOr():
            return dict(_NUMBER_IN_TEXT)
        case Keep():
            return {"anyOf": [{"type": "string"}, {"const": False}]}  # YAML reads off as false
        case Choice():
            return {"enum": list(kind.names)}
        case TextList() | DefaultBuckets() | Users() | Targets():
            return {"type": ["array", "string"]}
        case Backends():
            return {"type": ["object", "string"]}
    return {"type": ["string", "integer"]}


def _section() -> dict[str, Any]:
    return {"type": "object", "additionalProperties": False, "properties": {}}
