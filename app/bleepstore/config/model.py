"""Defines all settings, each with its type, default and help text.

A setting can be given in the configuration file (`server: {port: 9000}`), as an environment variable
(`BLEEPSTORE_SERVER_PORT`) or as a flag (`--server.port`).
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field

from bleepstore.config.addresses import (
    AUTO,
    bind,
    bind_or_auto,
    domains,
    hostname,
    network,
    printable,
    signing_host,
    token,
)
from bleepstore.config.backends import Backend, Backends, settings_of_entries
from bleepstore.config.buckets import DefaultBucket, DefaultBuckets
from bleepstore.config.keys import MasterKey, MasterKeyRing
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
    setting,
    walk,
)
from bleepstore.config.metadata import Cluster, Cosmos, DynamoDb, Firestore, LocalLines, Postgres, Raft, Redis, RocksDb
from bleepstore.config.paths import DataPath, FilePath
from bleepstore.config.storage import Aws, Azure, Gcp, Local, Memory, SqliteObjects, endpoint
from bleepstore.config.users import User, Users

DEFAULT_SECRET_KEY = "bleepstore-secret"
WORKERS_MAX = 64
PORT_MAX = 65_535
ADMIN_PORT_DISTANCE = 2  # added to the S3 port if server.admin_bind is auto
OBJECT_SIZE_MAX_BYTES = 53_687_091_200_000  # 10,000 parts of 5 GiB
INLINE_MAX_BYTES = 131_072  # above this size, a file is cheaper than a database row
SECONDS_MAX = 3_600
GRACE_MAX_S = 30 * 86_400
SIZE_MAX_BYTES = 1 << 50


@dataclass(frozen=True, slots=True)
class Tls:
    cert_file: str = setting("", FilePath(), "PEM file of the certificate chain; with key_file the server speaks TLS")
    key_file: str = setting("", FilePath(), "PEM file of the certificate's private key")


@dataclass(frozen=True, slots=True)
class ServerLimits:
    header_timeout_s: int = setting(20, Integer(1, SECONDS_MAX), "seconds within which a request's headers must arrive")
    body_stall_timeout_s: int = setting(30, Integer(1, SECONDS_MAX), "seconds for which a request's body may pause")
    body_min_bytes_per_s: int = setting(
        1024, Integer(0, 1 << 30), "a body slower than this for body_stall_timeout_s is cut off; 0: no such limit"
    )
    keepalive_s: int = setting(65, Integer(1, SECONDS_MAX), "seconds after which an idle connection is closed")
    worker_connections: int = setting(1000, Integer(1, 20_000), "connections that one worker serves at a time")
    user_requests_per_s: int = setting(
        0, Integer(0, 1_000_000), "requests that a user may send in a second, to all workers together; 0: any number"
    )
    address_requests_per_s: int = setting(
        0,
        Integer(0, 1_000_000),
        "requests that an address may send in a second, to all workers together; 0: any number",
    )
    address_failures_per_min: int = setting(
        100,
        Integer(0, 1_000_000),
        "wrong signatures and unknown keys from an address in a minute, after which they get SlowDown; 0: any number",
    )


@dataclass(frozen=True, slots=True)
class Server:
    host: str = setting("127.0.0.1", Text(hostname), "address to listen on")
    port: int = setting(9000, Integer(1, PORT_MAX), "port to listen on")
    region: str = setting("us-east-1", Text(printable), "region that signatures must name; empty: any")
    domain: str = setting(
        "",
        Text(domains),
        "base domain of virtual-hosted requests, bucket.DOMAIN; several with commas; empty: path style only",
    )
    signing_hosts: tuple[str, ...] = setting(
        (), TextList(Text(signing_host)), "further host[:port] for which a signature is accepted, whatever Host says"
    )
    trusted_proxies: tuple[str, ...] = setting(
        (),
        TextList(Text(network)),
        "addresses or networks of proxies that are believed about X-Forwarded-For and -Proto",
    )
    cors_origins: tuple[str, ...] = setting(
        (), TextList(), "origins whose pages may use buckets that have no CORS rules of their own; * is any text"
    )
    workers: int | Auto = setting(
        "auto", AutoOr(Integer(1, WORKERS_MAX)), "worker processes; auto: one per usable core, up to 8"
    )
    log_level: str = setting("info", Choice(("debug", "info", "warning", "error")), "lowest level that is logged")
    log_format: str = setting("text", Choice(("text", "json")), "format of the log lines")
    trust_clock: bool = setting(
        False, Flag(), "end locks and expire objects by this machine's clock, even if it jumps; for machines that sleep"
    )
    shutdown_timeout_s: int = setting(
        30, Integer(3, SECONDS_MAX), "seconds that requests in flight may still take after SIGTERM"
    )
    max_object_size_bytes: int = setting(
        OBJECT_SIZE_MAX_BYTES, Size(1, OBJECT_SIZE_MAX_BYTES), "largest object that is accepted"
    )
    default_buckets: tuple[DefaultBucket, ...] = setting(
        (), DefaultBuckets(), "buckets to create at the start if they are missing, separated by commas; NAME:versioned"
    )
    console_bind: str = setting(
        "",
        Text(bind),
        "HOST:PORT or :PORT of a separate listener for the API's description and the health; empty: none",
    )
    admin_bind: str = setting(
        "",
        Text(bind_or_auto),
        "HOST:PORT or :PORT of a separate listener for the administration API, which `bleepstore admin` uses; auto: "
        "127.0.0.1 and the port two above S3's, if it is free; empty: none",
    )
    website_domain: str = setting(
        "",
        Text(domains),
        "base domain of websites: bucket.DOMAIN on the S3 port is the bucket's website; several with commas; empty: none",
    )
    website_bind: str = setting(
        "",
        Text(bind),
        "HOST:PORT or :PORT of a separate listener for websites, where a host name may also be a bucket's; empty: none",
    )
    short_way: bool = setting(True, Flag(), "answer operations on objects and listings without Flask; false: slower")
    tls: Tls = Tls()
    limits: ServerLimits = ServerLimits()


@dataclass(frozen=True, slots=True)
class Auth:
    """Authentication settings. The loader reads each secret from its file, if set, and adds `users_file` to `users`."""

    enabled: bool = setting(True, Flag(), "check signatures; false: everybody may do everything")
    allow_v2: bool | str = setting(
        "presigned",
        FlagOr("presigned"),
        "take Signature Version 2 as well; presigned: in URLs and forms only, which boto3 signs so by default",
    )
    access_key: str = setting("bleepstore", Text(printable), "the root user's access key")
    access_key_file: str = setting("", FilePath(), "file that holds it instead")
    secret_key: str = setting(
        DEFAULT_SECRET_KEY, Text(printable, is_secret=True), "the root user's secret key", is_secret=True
    )
    secret_key_file: str = setting("", FilePath(), "file that holds it instead")
    users: tuple[User, ...] = setting(
        (), Users(), "further users: name, access_key, secret_key or secret_key_file, and optionally id", is_secret=True
    )
    users_file: str = setting("", FilePath(), "file with further users, ACCESS_KEY:SECRET_KEY on each line")
    admin_token: str = setting(
        "",
        Text(token, is_secret=True),
        "token with which the administration API may be used: Authorization: Bearer …; empty: signed requests only",
        is_secret=True,
    )
    admin_token_file: str = setting("", FilePath(), "file that holds it instead")
    openid_config_url: str = setting(
        "",
        Text(endpoint),
        "URL of an identity provider's OpenID configuration; its users may get temporary keys with their tokens",
    )
    openid_client_id: str = setting("", Text(), "audience that these tokens must name")
    openid_claim_name: str = setting("policy", Text(), "claim of these tokens that names the user's policies")
    openid_keys_url: str = setting(
        "", Text(endpoint), "URL of this provider's public keys; empty: the jwks_uri of its configuration"
    )
    openid_ca_file: str = setting(
        "", FilePath(), "PEM file with the authorities that sign this provider's certificate; empty: the system's"
    )
    openid_token_file: str = setting(
        "", FilePath(), "file with a bearer token that this provider asks for, as Kubernetes does; it may be renewed"
    )
    identity_key: str = setting(
        "",
        Text(printable, is_secret=True),
        "text that encrypts the secret keys of users whom the store keeps; empty: secret_key",
        is_secret=True,
    )
    identity_key_file: str = setting("", FilePath(), "file that holds it instead")
    former_identity_key: str = setting(
        "",
        Text(printable, is_secret=True),
        "what encrypted them until now, for the first start after identity_key or secret_key has changed",
        is_secret=True,
    )
    former_identity_key_file: str = setting("", FilePath(), "file that holds it instead")
    # Not a setting. The identity and secret keys as written in the configuration file, before ${NAME} was expanded.
    literal_identity_keys: tuple[str, ...] = field(default=(), compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class Sqlite:
    path: str = setting("./data/metadata.db", FilePath(), "database file; never on a network file system")
    synchronous: str = setting(
        "full",
        Choice(("full", "normal")),
        "full: durable when acknowledged; normal: may lose the last commits on power loss",
    )


@dataclass(frozen=True, slots=True)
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

    @property
    def path(self) -> str:
        """The metadata file or directory, or "" if the engine does not use local files."""
        paths = {"sqlite": self.sqlite.path, "rocksdb": self.rocksdb.path, "local": self.local.root_dir}
        return paths.get(self.engine, "").rstrip("/")


def entry_settings() -> dict[str, Setting]:
    """Return the settings that an entry of `storage.backends` may have, keyed by their path below `storage`."""
    return settings_of_entries(walk(Storage()))


@dataclass(frozen=True, slots=True)
class Storage:
    backend: str = setting("local", Text(), "storage back end: local, memory, sqlite, aws, gcp, azure")
    inline_max_bytes: int = setting(
        65_536, Size(0, INLINE_MAX_BYTES), "objects up to this size live in the metadata; 0: none"
    )
    cache_max_bytes: int = setting(
        16 << 20, Size(0, SIZE_MAX_BYTES), "memory of each worker for small objects that are read often; 0: none"
    )
    garbage_grace_s: int | Auto = setting(
        "auto",
        AutoOr(Integer(0, GRACE_MAX_S)),
        "seconds before deleted bytes are removed; auto: what the back end needs (local: 60)",
    )
    orphan_grace_s: int = setting(
        SECONDS_MAX, Integer(1, GRACE_MAX_S), "seconds before bytes to which no object refers count as orphans"
    )
    orphan_keep_s: int = setting(
        7 * 86_400,
        Integer(0, 365 * 86_400),
        "seconds for which orphans are kept after they were found; 0, the default if orphan_grace_s is set: deleted at once, however many",
    )
    encrypted_at_rest: bool = setting(
        False, Flag(), "the disk or service below encrypts; x-amz-server-side-encryption: AES256 is accepted and echoed"
    )
    upload_expiry_days: int = setting(7, Integer(1, 3_650), "days after which unfinished multipart uploads are aborted")
    reserve_bytes: int | Auto = setting(
        "auto", AutoOr(Size(0, SIZE_MAX_BYTES)), "uploads are refused below this much free space; auto: min(1 GiB, 5 %)"
    )
    backends: tuple[Backend, ...] = setting(
        (),
        Backends(entry_settings),
        "further back ends by name: backend, buckets, location, default, and that back end's settings",
        is_secret=True,
    )
    adopt: str = setting(
        "",
        Text(),
        "one-time token from the message of a refused start: these metadata take over the place that it names",
    )
    local: Local = Local()
    memory: Memory = Memory()
    sqlite: SqliteObjects = SqliteObjects()
    aws: Aws = Aws()
    gcp: Gcp = Gcp()
    azure: Azure = Azure()


@dataclass(frozen=True, slots=True)
class Encryption:
    """Encryption settings. The loader reads `keys` from `keys_file` if that is set."""

    keys: tuple[MasterKey, ...] = setting(
        (), MasterKeyRing(), "master keys, NAME:BASE64 each; the first one encrypts, the others decrypt", is_secret=True
    )
    keys_file: str = setting("", FilePath(), "file that holds them instead, one on each line")
    by_default: bool = setting(False, Flag(), "encrypt all new objects, even if neither the client nor the bucket asks")
    kms: str = setting(
        "",
        Choice(("", "aws", "vault")),
        "key management service for aws:kms: aws or vault; empty: the master keys serve",
    )
    kms_key_id: str = setting("", Text(), "the service's key for those who name none")
    kms_region: str = setting("", Text(), "region of AWS KMS")
    kms_endpoint_url: str = setting(
        "", Text(endpoint), "address of Vault (empty: VAULT_ADDR), or of another service that speaks AWS KMS"
    )
    kms_token_file: str = setting("", FilePath(), "file with Vault's token, which may be renewed; empty: VAULT_TOKEN")
    former_kms: str = setting(
        "", Choice(("", "aws", "vault")), "service that older objects were written with; it only decrypts"
    )
    former_kms_endpoint_url: str = setting("", Text(endpoint), "its address; kms_region and kms_token_file serve both")


@dataclass(frozen=True, slots=True)
class Lifecycle:
    day_seconds: int = setting(
        86_400, Integer(1, 86_400), "length of a day in lifecycle rules; shorter ones are for tests of rules"
    )


@dataclass(frozen=True, slots=True)
class Observability:
    metrics: bool = setting(True, Flag(), "count requests and answer /metrics")
    metrics_bind: str = setting(
        "",
        Text(bind),
        "HOST:PORT or :PORT of a separate listener for metrics and health; empty: they are on the port of S3",
    )
    metrics_token: str = setting(
        "",
        Text(token, is_secret=True),
        "token that requests for metrics must send: Authorization: Bearer …",
        is_secret=True,
    )
    metrics_token_file: str = setting("", FilePath(), "file that holds it instead")
    bucket_labels_max: int = setting(
        100,
        Integer(0, 10_000),
        "number of buckets that metrics name, in the order of their first request; the rest are __other__",
    )
    health_check: bool = setting(True, Flag(), "answer /health, /healthz and /readyz")
    traces_endpoint_url: str = setting(
        "", Text(endpoint), "URL of a collector that takes OpenTelemetry's traces by HTTP; empty: no traces"
    )
    traces_sample_percent: int = setting(
        100, Integer(0, 100), "percentage of requests that are traced, unless the caller decides"
    )
    audit_file: str = setting("", FilePath(), "file that gets a JSON line for every request; empty: none")


@dataclass(frozen=True, slots=True)
class Config:
    server: Server = Server()
    auth: Auth = Auth()
    metadata: Metadata = Metadata()
    cluster: Cluster = Cluster()
    storage: Storage = Storage()
    encryption: Encryption = Encryption()
    lifecycle: Lifecycle = Lifecycle()
    observability: Observability = Observability()
    # Not a setting. Relative data paths that were resolved against a directory other than the configuration file's. The
    # server logs a warning about them at startup.
    elsewhere: tuple[DataPath, ...] = field(default=(), compare=False)
    # Not a setting. Data paths in which ${NAME} was not expanded, because they exist under their literal names.
    literal_paths: tuple[str, ...] = field(default=(), compare=False)
    # Not a setting. The source of each setting that was given, keyed by path. The administration API reports it.
    sources: Mapping[str, str] = field(default_factory=dict, compare=False)
    # Not a setting. The MinIO variables that are set but have no effect. The server logs their names at startup.
    ignored_variables: tuple[str, ...] = field(default=(), compare=False)

    @property
    def admin_address(self) -> str:
        """The listen address of the administration API, in the format of `server.admin_bind`, or "" if there is none.

        "auto" is derived from the S3 port, so that commands find the right server when a machine runs several.
        """
        server = self.server
        if server.admin_bind != AUTO:
            return server.admin_bind
        port = server.port + ADMIN_PORT_DISTANCE
        others = (self.observability.metrics_bind, server.console_bind, server.website_bind)
        is_taken = port > PORT_MAX or any(bind and host_and_port(bind)[1] == port for bind in others)
        return "" if is_taken else f"127.0.0.1:{port}"

    @property
    def data_dir(self) -> str | None:
        """The directory that holds the store's lock file, or None if no data is kept in local files.

        This is the directory that contains the metadata. If the metadata is not in local files, it is the directory
        that contains the objects directory or file.
        """
        storage = self.storage
        files = {"local": storage.local.root_dir.rstrip("/"), "sqlite": storage.sqlite.path}
        if storage.memory.persistence:
            files["memory"] = storage.memory.snapshot_path
        path = self.metadata.path or files.get(storage.backend)
        return None if path is None else os.path.dirname(path) or "."


def all_settings() -> dict[str, Setting]:
    """Return all settings, keyed by path, in declaration order."""
    return {each.path: each for each in walk(Config())}
