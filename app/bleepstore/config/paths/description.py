"""Describes where the metadata and blobs are stored, without secrets, for logs and command output."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from bleepstore.config.checks.backends import config_of
from bleepstore.config.model import Config, Metadata, Storage
from bleepstore.config.paths.relative import METADATA_PATHS, STORAGE_PATHS
from bleepstore.config.values.origins import Origin

_STORAGE_SERVICES: Final = {
    "aws": "storage.aws.bucket",
    "gcp": "storage.gcp.bucket",
    "azure": "storage.azure.container",
}
_METADATA_SERVICES: Final = {
    "postgres": "metadata.postgres.url",
    "raft": "metadata.raft.urls",
    "redis": "metadata.redis.url",
    "dynamodb": "metadata.dynamodb.table",
    "firestore": "metadata.firestore.collection",
    "cosmos": "metadata.cosmos.container",
}


def describe_locations(config: Config) -> dict[str, str]:
    """Return the configured locations of the metadata and of each backend's blobs.

    The keys of the result are "metadata", "storage", "cold_tier", and "storage.NAME" for each named backend. Each value
    describes one location, such as an absolute path, a database server, or a cloud bucket with a key prefix.
    """
    found = {"metadata": _metadata(config.metadata), "storage": _location(config.storage)}
    if config.storage.backend == "tiered":
        found["cold_tier"] = _location(replace(config.storage, backend=config.storage.tiered.cold))
    if config.is_cluster:  # the same on every node
        found["storage"] = "the cluster's pool of disks"
    for backend in config.storage.backends:
        found[f"storage.{backend.name}"] = _location(config_of(config, backend).storage)
    return found


def origins(config: Config, given: Mapping[str, str]) -> dict[str, str]:
    """Return the source of each location in `describe_locations()`: a configuration file, a flag or the default.

    The result has the same keys as `describe_locations()`. For example:

        {"metadata": "--data-dir", "storage": "b.yaml: storage.local.root_dir"}

    `given` maps setting names to their sources. The source of a setting that is not in `given` is "default".
    """
    storage = config.storage
    settings = {
        "metadata": (METADATA_PATHS | _METADATA_SERVICES).get(config.metadata.engine, "metadata.engine"),
        "storage": (STORAGE_PATHS | _STORAGE_SERVICES).get(storage.backend, "storage.backend"),
    }
    if config.manages_rqlite:
        settings["metadata"] = "cluster.peers" if config.is_cluster else "storage.erasure.disks"
    if storage.backend == "tiered":
        settings["cold_tier"] = _STORAGE_SERVICES.get(storage.tiered.cold, "storage.tiered.directory")
    if storage.uses_pool:
        settings["storage"] = "cluster.peers" if config.is_cluster else "storage.erasure.disks"
    elif storage.backend == "memory" and not storage.memory.persistence:
        settings["storage"] = "storage.backend"
    settings |= {f"storage.{backend.name}": "storage.backends" for backend in storage.backends}
    return {name: given.get(setting, "default") for name, setting in settings.items()}


def origin_location(origin: Origin) -> str:
    """Describe where an origin is. Attached buckets store this text, so its form must not change."""
    return origin.path or _location(Storage(backend=origin.backend, aws=origin.aws, gcp=origin.gcp, azure=origin.azure))


def _metadata(metadata: Metadata) -> str:
    match metadata.engine:
        case "postgres":
            return f"postgres{_database(metadata.postgres.url)}, schema {metadata.postgres.schema}"
        case "raft":
            return f"raft{','.join(map(_database, metadata.raft.urls))}"
        case "redis":
            return f"redis{_database(metadata.redis.url)}"
        case "cosmos":
            return f"cosmos: {metadata.cosmos.database}/{metadata.cosmos.container}{_service(metadata.cosmos.endpoint)}"
        case "firestore":
            return f"firestore: {metadata.firestore.collection}{_service(metadata.firestore.endpoint_url)}"
        case "dynamodb":
            return f"dynamodb: {metadata.dynamodb.table}{_service(metadata.dynamodb.endpoint_url)}"
    return os.path.abspath(metadata.path) if metadata.path else metadata.engine


def _location(storage: Storage) -> str:
    match storage.backend:
        case "local" | "tiered":
            return os.path.abspath(storage.local.root_dir)
        case "directory":
            return os.path.normpath(storage.tiered.directory)
        case "erasure":
            return ", ".join(sorted(map(os.path.abspath, storage.erasure.disks)))
        case "sqlite":
            return os.path.abspath(storage.sqlite.path)
        case "memory" if storage.memory.persistence:
            return f"memory, and {os.path.abspath(storage.memory.snapshot_path)}"
        case "aws":
            return f"s3://{storage.aws.bucket}/{storage.aws.prefix}{_service(storage.aws.endpoint_url)}"
        case "gcp":
            return f"gs://{storage.gcp.bucket}/{storage.gcp.prefix}{_service(storage.gcp.endpoint_url)}"
        case "azure":
            azure = storage.azure
            words = dict(part.split("=", 1) for part in azure.connection_string.split(";") if "=" in part)
            account = azure.account or words.get("AccountName", "")
            at = _service(azure.endpoint_url or words.get("BlobEndpoint", ""))
            return f"azure://{account}/{azure.container}/{azure.prefix}{at}"
    return storage.backend


def _database(url: str) -> str:
    """Describe a database URL without its secrets.

    The URL is split by hand, because `urlsplit` would misparse a password that contains /, ? or #.
    """
    scheme, _, rest = url.partition("://")
    address = re.split(r"\?\w+=", rest)[0].rpartition("@")[2]
    return f" at {scheme}://{address}" if address and not address.startswith("/") else ""


def _service(url: str) -> str:
    """Describe a service by its URL, without the user name, password and query, which may be secret."""
    parts = urlsplit(url)
    return f" at {parts.scheme}://{parts.netloc.rpartition('@')[2]}{parts.path}" if parts.netloc else ""
