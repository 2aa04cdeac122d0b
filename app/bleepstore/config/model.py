"""Joins the sections of settings into `Config`. Each setting has a type, a default and a help text.

A setting can be given in the configuration file (`server: {port: 9000}`), as an environment variable
(`BLEEPSTORE_SERVER_PORT`) or as a flag (`--server.port`).
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import field
from typing import TYPE_CHECKING

from bleepstore.config.kinds import (
    Auto,
    AutoOr,
    Choice,
    Flag,
    FlagOr,
    Integer,
    Setting,
    Size,
    Text,
    TextList,
    host_and_port,
    secret_setting,
    setting,
    walk,
)
from bleepstore.config.paths.relative import DataPath, FilePath
from bleepstore.config.sections.auth import Auth
from bleepstore.config.sections.backup import Backup
from bleepstore.config.sections.client import NO_CERTIFICATE, ClientCertificate
from bleepstore.config.sections.cluster import Cluster, Erasure
from bleepstore.config.sections.iceberg import Iceberg
from bleepstore.config.sections.metadata import Cosmos, DynamoDb, Firestore, LocalLines, Postgres, Raft, Redis, RocksDb
from bleepstore.config.sections.notifications import Notifications, Targets
from bleepstore.config.sections.queue import Queue
from bleepstore.config.sections.select import Select
from bleepstore.config.sections.server import PORT_MAX, SECONDS_MAX, Server
from bleepstore.config.sections.storage import Aws, Azure, Gcp, Local, Memory, SqliteObjects, endpoint
from bleepstore.config.sections.tiered import Tiered
from bleepstore.config.sections.trash import Trash
from bleepstore.config.values.addresses import (
    AUTO,
    bind,
    token,
)
from bleepstore.config.values.backends import Backend, Backends
from bleepstore.config.values.keys import MasterKey, MasterKeyRing
from bleepstore.config.values.origins import Origin, Origins
from bleepstore.util.frozen import frozen_dataclass

if TYPE_CHECKING:
    from bleepstore.config.values.targets import TargetSettings

CONSOLE_PORT_DISTANCE = 1  # added to the S3 port if server.console_bind is auto
ADMIN_PORT_DISTANCE = 2  # added to the S3 port if server.admin_bind is auto
INLINE_MAX_BYTES = 131_072  # above this size, a file is cheaper than a database row
GRACE_MAX_S = 30 * 86_400
SIZE_MAX_BYTES = 1 << 50
_OVERRIDABLE = ("garbage_grace_s", "reserve_bytes")  # top-level `storage` settings that a named backend may override


@frozen_dataclass
class Sqlite:
    path: str = setting(
        "./data/metadata.db", FilePath(), "SQLite file for the metadata; must not be on a network file system"
    )
    synchronous: str = setting(
        "full",
        Choice(("full", "normal")),
        "durability of commits; full: every acknowledged write is durable; normal: faster, but a power failure may "
        "lose the latest commits",
    )


@frozen_dataclass
class Metadata:
    engine: str = setting(
        "sqlite",
        Text(),
        "metadata engine: sqlite, postgres, raft, redis, dynamodb, firestore, cosmos, rocksdb, local, memory",
    )
    sqlite: Sqlite = Sqlite()
    postgres: Postgres = Postgres()
    raft: Raft = Raft()
    redis: Redis = Redis()
    rocksdb: RocksDb = RocksDb()
    local: LocalLines = LocalLines()
    dynamodb: DynamoDb = DynamoDb()
    firestore: Firestore = Firestore()
    cosmos: Cosmos = Cosmos()
    accept_weak_durability: bool = setting(
        False,
        Flag(),
        "start with a stock rqlited, a Redis that hides CONFIG, or SQLite on NFS or SMB, which may lose writes",
    )

    @property
    def path(self) -> str:
        """The metadata file or directory, or "" if the engine does not use local files."""
        paths = {"sqlite": self.sqlite.path, "rocksdb": self.rocksdb.path, "local": self.local.root_dir}
        return paths.get(self.engine, "").rstrip("/")


def entry_settings() -> dict[str, Setting]:
    """Return the settings that each named backend in `storage.backends` accepts.

    The keys are setting names without the "storage." prefix, such as "local.root_dir".
    """
    allowed = (each for each in walk(Storage()) if "." in each.path or each.path in _OVERRIDABLE)
    return {each.path: each for each in allowed if not each.path.startswith("erasure.")}


@frozen_dataclass
class Storage:
    backend: str = setting("local", Text(), "storage backend: local, erasure, tiered, memory, sqlite, aws, gcp, azure")
    inline_max_bytes: int = setting(
        65_536, Size(0, INLINE_MAX_BYTES), "objects up to this size are stored inline in the metadata; 0: disabled"
    )
    cache_max_bytes: int = setting(
        16 << 20, Size(0, SIZE_MAX_BYTES), "size of each worker's cache of small, frequently read objects; 0: disabled"
    )
    garbage_grace_s: int | Auto = setting(
        "auto",
        AutoOr(Integer(0, GRACE_MAX_S)),
        "seconds before the data of deleted objects is removed; auto: 60 on one disk, 3600 on several or a service",
    )
    orphan_grace_s: int = setting(
        SECONDS_MAX, Integer(1, GRACE_MAX_S), "seconds before a blob that no object refers to counts as an orphan"
    )
    orphan_keep_s: int = setting(
        7 * 86_400,
        Integer(0, 365 * 86_400),
        "seconds to keep orphans in quarantine; 0: delete them at once, however many there are",
    )
    encrypted_at_rest: bool = setting(
        False,
        Flag(),
        "declare that the underlying disk or service encrypts data, so that x-amz-server-side-encryption: "
        "AES256 is accepted and echoed",
    )
    upload_expiry_days: int = setting(
        7, Integer(1, 3_650), "days after which incomplete uploads are aborted, unless a lifecycle rule says when"
    )
    reserve_bytes: int | Auto = setting(
        "auto",
        AutoOr(Size(0, SIZE_MAX_BYTES)),
        "reject uploads when free space falls below this; auto: the smaller of 1 GiB and 5% of the disk",
    )
    verify_reads: str = setting(
        "first",
        Choice(("first", "always", "never")),
        "when a GET verifies checksums: first (unless a cached block was just verified), always, or never",
    )
    scrub_every_days: int = setting(
        30, Integer(0, 3_650), "days between automatic scrubs of inline data and of blobs on one disk; 0: disabled"
    )
    scrub_bytes_per_s: int = setting(32 << 20, Size(1, 1 << 40), "bytes per second that an automatic scrub reads")
    backends: tuple[Backend, ...] = setting(
        (),
        Backends(entry_settings),
        "additional backends by name, each with backend, buckets, location, default and that backend's own settings, "
        "such as `{cold: {backend: aws, storage_class: GLACIER, aws: {bucket: archive}}}`",
        is_secret=True,
    )
    adopt: str = setting(
        "",
        Text(),
        "one-time token that lets this store claim a storage location; the server prints it when it refuses to start",
    )
    local: Local = Local()
    erasure: Erasure = Erasure()
    tiered: Tiered = Tiered()
    memory: Memory = Memory()
    sqlite: SqliteObjects = SqliteObjects()
    aws: Aws = Aws()
    gcp: Gcp = Gcp()
    azure: Azure = Azure()
    origins: tuple[Origin, ...] = setting(
        (),
        Origins(),
        "existing buckets and directories by name, which the server serves under their own keys, such as "
        "`{nas: {backend: directory, path: /mnt/photos, attach_as: photos}}`; with `writable: true` or `gateway: true`, "
        "it also writes to one",
        is_secret=True,
    )

    @property
    def gateway(self) -> Origin | None:
        return next((each for each in self.origins if each.gateway), None)

    @property
    def uses_root_dir(self) -> bool:
        """Whether the backend keeps blobs in `local.root_dir`."""
        return self.backend in ("local", "tiered") and not self.uses_pool

    @property
    def cold_directory(self) -> str:
        """The directory of the cold tier, or "" if the store has no such tier."""
        return self.tiered.directory if self.backend == "tiered" else ""

    @property
    def uses_pool(self) -> bool:
        """Whether the backend keeps blobs on `erasure.disks`, as the hot tier of a cluster does."""
        return self.backend == "erasure" or (self.backend == "tiered" and bool(self.erasure.disks))


@frozen_dataclass
class Encryption:
    """Encryption settings. The loader reads `keys` from `keys_file` if that is set."""

    keys: tuple[MasterKey, ...] = setting(
        (),
        MasterKeyRing(),
        "master keys, each as NAME:BASE64; the first encrypts new objects, and the others only decrypt",
        is_secret=True,
    )
    keys_file: str = setting("", FilePath(), "file to read the master keys from, one per line")
    by_default: bool | str = setting(
        "auto",
        FlagOr("auto"),
        "encrypt new objects even if neither the request nor the bucket asks for it: true, false, or auto (if all "
        "nodes have a master key, except in buckets with an origin)",
    )
    kms: str = setting(
        "",
        Choice(("", "aws", "vault")),
        "key management service for aws:kms: aws or vault; empty: use the master keys",
    )
    kms_key_id: str = setting("", Text(), "default KMS key, for requests that do not specify one")
    kms_region: str = setting("", Text(), "region of AWS KMS")
    kms_endpoint_url: str = setting(
        "", Text(endpoint), "URL of Vault (empty: VAULT_ADDR) or of a service compatible with AWS KMS"
    )
    kms_token_file: str = setting(
        "", FilePath(), "file with the Vault token, which may be rotated; empty: use VAULT_TOKEN"
    )
    former_kms: str = setting(
        "",
        Choice(("", "aws", "vault")),
        "previous key management service (aws or vault), used only to decrypt older objects",
    )
    former_kms_endpoint_url: str = setting(
        "", Text(endpoint), "URL of former_kms; kms_region and kms_token_file apply to both services"
    )
    lost_keys: tuple[str, ...] = setting(
        (), TextList(), "names of master keys that are lost; the server starts although their objects cannot be read"
    )


@frozen_dataclass
class Lifecycle:
    day_seconds: int = setting(
        86_400, Integer(1, 86_400), "length of a day in lifecycle rules, in seconds; shorten it to test rules"
    )


@frozen_dataclass
class Feed:
    keep_hours: int = setting(
        24,
        Integer(0, 8_760),
        "hours for which the change feed keeps events for replay, if notifications, the queue or replication are on",
    )
    backlog_max: int = setting(
        10_000_000,
        Integer(100, 1 << 40),
        "maximum number of changes that the feed keeps; a target that falls further behind misses the oldest",
    )
    refill_replicas: bool = setting(
        True, Flag(), "send replicas again when a destination has lost them; if false, only report the loss"
    )


@frozen_dataclass
class Observability:
    metrics: bool = setting(True, Flag(), "collect metrics and serve /metrics")
    metrics_bind: str = setting(
        "",
        Text(bind),
        "HOST:PORT or :PORT of a separate listener for metrics and health checks; the S3 port then serves no metrics; "
        "empty: use the S3 port",
    )
    metrics_token: str = secret_setting(
        "bearer token required to read metrics; empty: no token is required, but metrics on the S3 port name no buckets",
        token,
    )
    metrics_token_file: str = setting("", FilePath(), "file to read metrics_token from")
    bucket_labels_max: int = setting(
        100,
        Integer(0, 10_000),
        "maximum number of bucket labels in metrics, assigned in order of first request; other buckets are labelled "
        "__other__",
    )
    health_check: bool = setting(True, Flag(), "serve /health, /healthz and /readyz")
    traces_endpoint_url: str = setting(
        "",
        Text(endpoint),
        "URL of an OpenTelemetry collector that accepts traces over HTTP, such as "
        "http://collector:4318/v1/traces; needs the extra `traces`; empty: disabled",
    )
    traces_sample_percent: int = setting(
        100, Integer(0, 100), "percentage of requests to trace, unless the caller has made the sampling decision"
    )
    audit_file: str = setting(
        "", FilePath(), "audit log file, with one JSON line per request and object; empty: disabled"
    )
    audit_file_max_bytes: int = setting(
        100 << 20, Size(0, SIZE_MAX_BYTES), "size at which audit_file is renamed, and a new file begins; 0: never"
    )
    audit_keep_files: int = setting(
        0, Integer(0, 1_000_000), "number of renamed audit files to keep; older ones are deleted; 0: keep all"
    )
    audit_targets: tuple[TargetSettings, ...] = setting(
        (),
        Targets(),
        "webhooks and brokers that receive the audit log, as in notifications.targets, such as "
        "`[{name: siem, type: webhook, url: 'https://example.com/audit'}]`",
    )
    metrics_public: bool = setting(
        False,
        Flag(),
        "name buckets and targets in the metrics on the S3 port, for anybody, unless metrics_token is set",
    )


@frozen_dataclass
class Config:
    server: Server = Server()
    auth: Auth = Auth()
    metadata: Metadata = Metadata()
    cluster: Cluster = Cluster()
    storage: Storage = Storage()
    encryption: Encryption = Encryption()
    lifecycle: Lifecycle = Lifecycle()
    trash: Trash = Trash()
    feed: Feed = Feed()
    notifications: Notifications = Notifications()
    queue: Queue = Queue()
    select: Select = Select()
    iceberg: Iceberg = Iceberg()
    observability: Observability = Observability()
    # Not a setting. Relative data paths that were resolved against a directory other than the configuration file's. The
    # server logs a warning about them at startup.
    elsewhere: tuple[DataPath, ...] = field(default=(), compare=False)
    # Not a setting. The source of each setting that was given, keyed by path. The administration API reports it.
    sources: Mapping[str, str] = field(default_factory=dict, compare=False)
    # Not a setting. The MinIO variables that are set but have no effect. The server logs their names at startup.
    ignored_variables: tuple[str, ...] = field(default=(), compare=False)
    has_unused_cluster: bool = field(default=False, compare=False)  # not a setting; see checks/cluster.py
    client: ClientCertificate = NO_CERTIFICATE
    backup: Backup = Backup()
    is_like_minio: bool = field(default=False, compare=False)  # not a setting; true for `bleepstore server`
    is_dev: bool = field(default=False, compare=False)  # not a setting; true for `bleepstore serve --dev`
    # Not settings. What --certs-dir holds: the certificate and key files for further host names, the CAs for outgoing
    # connections as PEM, and each unused file with the reason.
    further_pairs: tuple[tuple[str, str], ...] = field(default=(), compare=False)
    authorities: str = field(default="", compare=False, repr=False)
    unused_files: tuple[tuple[str, str], ...] = field(default=(), compare=False)
    # Not a setting. The directory with MinIO's files, if the store is in its folder .bleepstore.
    minio_volume: str = field(default="", compare=False)
    runs_lifecycle: bool = field(default=True, compare=False)  # not a setting; false while a take-over fills the store
    is_taking_over: bool = field(default=False, compare=False)  # not a setting; true while a take-over fills the store
    # Not a setting. The name and the kind of each MinIO variable that config/minio/restrictions.py lists.
    unsupported_variables: tuple[tuple[str, str], ...] = field(default=(), compare=False)

    @property
    def admin_address(self) -> str:
        """The address on which the administration API listens, or "" if it does not listen.

        This is the value of the setting `server.admin_bind`, unless that is "auto". With "auto", the port is derived
        from the S3 port. Several servers on one machine therefore get different admin ports, and a command can work out
        the admin port of each.
        """
        server = self.server
        if server.admin_bind != AUTO:
            return server.admin_bind
        return self._automatic("127.0.0.1", server.port + ADMIN_PORT_DISTANCE)

    @property
    def console_address(self) -> str:
        """The address on which the console listens, or "" if it does not listen. See `admin_address`."""
        server = self.server
        if server.console_bind != AUTO:
            return server.console_bind
        host = f"[{server.host}]" if ":" in server.host else server.host
        return self._automatic(host, server.port + CONSOLE_PORT_DISTANCE) if server.console_enabled else ""

    def _automatic(self, host: str, port: int) -> str:
        """Return HOST:PORT, or "" if a setting gives that port to another listener."""
        server = self.server
        binds = [server.console_bind, server.admin_bind, server.website_bind, server.grpc_bind]
        binds += [self.observability.metrics_bind, self.cluster.bind_addr if self.is_cluster else ""]
        is_taken = port > PORT_MAX or any(host_and_port(bind)[1] == port for bind in binds if bind not in ("", AUTO))
        return "" if is_taken else f"{host}:{port}"

    @property
    def is_cluster(self) -> bool:
        """Whether this server is a node of a cluster."""
        return bool(self.cluster.peers)

    @property
    def manages_rqlite(self) -> bool:
        """Whether `serve` starts rqlite itself: one voter on a cluster's node, or three on the disks of one machine."""
        is_managed = self.metadata.engine == "raft" and not self.metadata.raft.urls
        return is_managed and (self.is_cluster or self.storage.uses_pool)

    @property
    def makes_safety_copies(self) -> bool:
        is_embedded = self.metadata.engine == "sqlite" and self.storage.backend == "local"
        return is_embedded and self.backup.safety_copy_every_s > 0 and not self.server.read_only

    @property
    def makes_backups(self) -> bool:
        return bool(self.backup.repository) and not self.server.read_only

    @property
    def data_dir(self) -> str | None:
        """The directory that holds the store's lock file, or None if no data is kept in local files.

        It is the parent directory of the metadata path. If the metadata is not in local files, it is the parent
        directory of the path where the objects are stored. Any disk of the `erasure` backend may be lost, so that
        backend uses `cluster.data_dir` instead.
        """
        storage = self.storage
        if storage.uses_pool and not self.metadata.path:
            return self.cluster.data_dir
        files = {"local": storage.local.root_dir.rstrip("/"), "sqlite": storage.sqlite.path}
        if storage.memory.persistence:
            files["memory"] = storage.memory.snapshot_path
        path = self.metadata.path or files.get(storage.backend)
        return None if path is None else os.path.dirname(path) or "."


def all_settings() -> dict[str, Setting]:
    """Return all settings in declaration order, keyed by dotted name, such as "server.port"."""
    return {each.path: each for each in walk(Config())}
