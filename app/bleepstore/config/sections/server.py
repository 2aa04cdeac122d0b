"""The settings of the `server` section: listeners, TLS, workers and limits."""

from __future__ import annotations

from bleepstore.config.kinds import Auto, AutoOr, Choice, Flag, Integer, Size, Text, TextList, setting
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.sections.storage import endpoint
from bleepstore.config.values.addresses import bind, bind_or_auto, domains, hostname, network, printable, signing_host
from bleepstore.config.values.buckets import DefaultBucket, DefaultBuckets
from bleepstore.util.frozen import frozen_dataclass

WORKERS_MAX = 64
PORT_MAX = 65_535
OBJECT_SIZE_MAX_BYTES = 53_687_091_200_000  # 10,000 parts of 5 GiB
SECONDS_MAX = 3_600


@frozen_dataclass
class Tls:
    cert_file: str = setting("", FilePath(), "PEM file with the certificate chain; set it and key_file to serve HTTPS")
    key_file: str = setting("", FilePath(), "PEM file with the certificate's private key")
    client_ca_file: str = setting(
        "",
        FilePath(),
        "PEM file of CA certificates; every listener but observability.metrics_bind then refuses a client without a "
        "certificate from one of them",
    )


@frozen_dataclass
class ServerLimits:
    header_timeout_s: int = setting(20, Integer(1, SECONDS_MAX), "seconds allowed for receiving a request's headers")
    body_stall_timeout_s: int = setting(
        30, Integer(1, SECONDS_MAX), "seconds a request body may stall before the request is aborted"
    )
    body_min_bytes_per_s: int = setting(
        1024, Integer(0, 1 << 30), "minimum transfer rate of a body, measured over body_stall_timeout_s; 0: no limit"
    )
    keepalive_s: int = setting(65, Integer(1, SECONDS_MAX), "seconds after which an idle connection is closed")
    worker_connections: int = setting(1000, Integer(1, 20_000), "maximum concurrent connections per worker")
    user_requests_per_s: int = setting(
        0, Integer(0, 1_000_000), "rate limit per user, in requests per second across all workers; 0: no limit"
    )
    address_requests_per_s: int = setting(
        0,
        Integer(0, 1_000_000),
        "rate limit per client address, in requests per second across all workers; 0: no limit",
    )
    address_failures_per_min: int = setting(
        100,
        Integer(0, 1_000_000),
        "failed authentications (wrong signature or unknown key) allowed per address and minute; further failures "
        "get SlowDown; 0: no limit",
    )
    transfer_memory_bytes: int | Auto = setting(
        "auto",
        AutoOr(Size(16 << 20, 1 << 40)),
        "memory for the buffers of all uploads and downloads together, across all workers; auto: a quarter of the "
        "memory that the server may use",
    )


@frozen_dataclass
class Server:
    host: str = setting("127.0.0.1", Text(hostname), "address to listen on")
    port: int = setting(9000, Integer(1, PORT_MAX), "port of the S3 API")
    region: str = setting(
        "us-east-1", Text(printable), "region that requests must be signed for; empty: accept any region"
    )
    domain: str = setting(
        "",
        Text(domains),
        "base domains for virtual-hosted-style requests (bucket.DOMAIN), comma-separated; empty: path style only",
    )
    signing_hosts: tuple[str, ...] = setting(
        (),
        TextList(Text(signing_host)),
        "additional host[:port] values that clients may sign for, regardless of the Host header, such as minio:9000",
    )
    trusted_proxies: tuple[str, ...] = setting(
        (),
        TextList(Text(network)),
        "addresses or networks of proxies whose X-Forwarded-For and X-Forwarded-Proto headers are trusted, such as "
        "10.0.0.0/8",
    )
    cors_origins: tuple[str, ...] = setting(
        (),
        TextList(),
        "origins allowed to access buckets that have no CORS rules, such as https://app.example.com; * is a wildcard",
    )
    workers: int | Auto = setting(
        "auto",
        AutoOr(Integer(0, WORKERS_MAX)),
        "number of worker processes; auto: one per available CPU core and 256 MiB of memory, up to 8; 0: a single "
        "process without a master",
    )
    log_level: str = setting(
        "info", Choice(("debug", "info", "warning", "error")), "minimum log level: debug, info, warning or error"
    )
    log_format: str = setting("text", Choice(("text", "json")), "log format: text or json")
    trust_clock: bool = setting(
        False,
        Flag(),
        "expire object locks and objects by this machine's clock, even if it jumps; for machines that sleep",
    )
    shutdown_timeout_s: int = setting(
        30, Integer(3, SECONDS_MAX), "seconds that requests in flight get to finish after SIGTERM"
    )
    max_object_size_bytes: int = setting(
        OBJECT_SIZE_MAX_BYTES, Size(1, OBJECT_SIZE_MAX_BYTES), "maximum size of an object"
    )
    default_buckets: tuple[DefaultBucket, ...] = setting(
        (),
        DefaultBuckets(),
        "buckets to create at startup if missing, comma-separated; each is NAME or NAME:OPTION, such as logs:versioned",
    )
    state_file: str = setting(
        "", FilePath(), "file with buckets, identities and targets, which is applied at startup and on SIGHUP"
    )
    console_bind: str = setting(
        "",
        Text(bind_or_auto),
        "HOST:PORT or :PORT of the web console; auto: server.host on server.port + 1, if that port is free; "
        "empty: disabled",
    )
    console_enabled: bool = setting(
        True,
        Flag(),
        "serve the web console; false: console_bind serves only the API reference and health checks, and auto opens "
        "no port",
    )
    console_url: str = setting(
        "",
        Text(endpoint, drops_login=True),
        "URL at which browsers reach the console through a proxy; it may have a path",
    )
    public_url: str = setting(
        "",
        Text(endpoint, drops_login=True),
        "URL at which clients reach S3, for the links that the console shows; empty: the console's host on server.port",
    )
    admin_bind: str = setting(
        "",
        Text(bind_or_auto),
        "HOST:PORT or :PORT of the administration API, which `bleepstore admin` uses; auto: 127.0.0.1 on server.port "
        "+ 2, if that port is free; empty: disabled",
    )
    website_domain: str = setting(
        "",
        Text(domains),
        "base domains for websites, comma-separated; bucket.DOMAIN on the S3 port serves the bucket's website; "
        "empty: disabled",
    )
    website_bind: str = setting(
        "",
        Text(bind),
        "HOST:PORT or :PORT of a separate listener for websites, on which the host name may also be a bucket name; "
        "empty: disabled",
    )
    grpc_bind: str = setting("", Text(bind), "HOST:PORT or :PORT of the gRPC API; empty: disabled")
    short_way: bool = setting(True, Flag(), "let S3 requests bypass Flask, and most of them also WSGI; false is slower")
    tls: Tls = Tls()
    limits: ServerLimits = ServerLimits()
    read_only: bool = setting(
        False, Flag(), "reject writes and do no background work, as in a drill on a copy of a store"
    )
    extension: str = setting(
        "", FilePath(), "Python file whose `init_app(app)` adds hooks and routes to the Flask application; empty: none"
    )
    dual_stack: bool = setting(
        False, Flag(), "if host is 0.0.0.0, serve S3 and the console on IPv6 too, where the machine supports that"
    )
    minio_skip: tuple[str, ...] = setting(
        (),
        TextList(),
        "what a take-over of MinIO's volume may leave out, such as sse-c; if the server refuses to start, its "
        "message names the value to add",
    )

    @property
    def signing_region(self) -> str:
        """The region for which a client signs. A server without a region accepts any."""
        return self.region or "us-east-1"
