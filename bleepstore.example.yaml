# Every setting with its default value. All are optional: `bleepstore serve` needs no configuration file.
# `make docs` generates this file from the code. To use a copy, run: bleepstore serve --config bleepstore.yaml
#
# Each setting can also be given as an environment variable (server.port is BLEEPSTORE_SERVER_PORT) or as a flag
# (--server.port 9001). A flag overrides a variable, and a variable overrides this file. docs/reference/settings.md has
# the values that each setting accepts.
#
# Relative paths in this file start from its directory. In flags and variables, they start from the working directory.
# ${NAME} in a value is replaced with that environment variable. Write $${ for a literal ${.

# Addresses, processes, TLS and limits. See docs/operate/configuration.md.
server:
  host: 127.0.0.1               # address to listen on
  port: 9000                    # port of the S3 API
  region: us-east-1             # region that requests must be signed for; empty: accept any region
  domain: ""                    # base domains for virtual-hosted-style requests (bucket.DOMAIN), comma-separated;
                                # empty: path style only
  signing_hosts: []             # additional host[:port] values that clients may sign for, regardless of the Host
                                # header, such as minio:9000
  trusted_proxies: []           # addresses or networks of proxies whose X-Forwarded-For and X-Forwarded-Proto headers
                                # are trusted, such as 10.0.0.0/8
  cors_origins: []              # origins allowed to access buckets that have no CORS rules, such as
                                # https://app.example.com; * is a wildcard
  workers: auto                 # number of worker processes; auto: one per available CPU core and 256 MiB of memory, up
                                # to 8; 0: a single process without a master
  log_level: info               # minimum log level: debug, info, warning or error
  log_format: text              # log format: text or json
  trust_clock: false            # expire object locks and objects by this machine's clock, even if it jumps; for
                                # machines that sleep
  shutdown_timeout_s: 30        # seconds that requests in flight get to finish after SIGTERM
  max_object_size_bytes: 53687091200000 # maximum size of an object
  default_buckets: []           # buckets to create at startup if missing, comma-separated; each is NAME or NAME:OPTION,
                                # such as logs:versioned
  state_file: ""                # file with buckets, identities and targets, which is applied at startup and on SIGHUP
  console_bind: ""              # HOST:PORT or :PORT of the web console; auto: server.host on server.port + 1, if that
                                # port is free; empty: disabled
  console_enabled: true         # serve the web console; false: console_bind serves only the API reference and health
                                # checks, and auto opens no port
  console_url: ""               # URL at which browsers reach the console through a proxy; it may have a path
  public_url: ""                # URL at which clients reach S3, for the links that the console shows; empty: the
                                # console's host on server.port
  admin_bind: ""                # HOST:PORT or :PORT of the administration API, which `bleepstore admin` uses; auto:
                                # 127.0.0.1 on server.port + 2, if that port is free; empty: disabled
  website_domain: ""            # base domains for websites, comma-separated; bucket.DOMAIN on the S3 port serves the
                                # bucket's website; empty: disabled
  website_bind: ""              # HOST:PORT or :PORT of a separate listener for websites, on which the host name may
                                # also be a bucket name; empty: disabled
  grpc_bind: ""                 # HOST:PORT or :PORT of the gRPC API; empty: disabled
  short_way: true               # let S3 requests bypass Flask, and most of them also WSGI; false is slower
  tls:
    cert_file: ""               # PEM file with the certificate chain; set it and key_file to serve HTTPS
    key_file: ""                # PEM file with the certificate's private key
    client_ca_file: ""          # PEM file of CA certificates; every listener but observability.metrics_bind then
                                # refuses a client without a certificate from one of them
  limits:
    header_timeout_s: 20        # seconds allowed for receiving a request's headers
    body_stall_timeout_s: 30    # seconds a request body may stall before the request is aborted
    body_min_bytes_per_s: 1024  # minimum transfer rate of a body, measured over body_stall_timeout_s; 0: no limit
    keepalive_s: 65             # seconds after which an idle connection is closed
    worker_connections: 1000    # maximum concurrent connections per worker
    user_requests_per_s: 0      # rate limit per user, in requests per second across all workers; 0: no limit
    address_requests_per_s: 0   # rate limit per client address, in requests per second across all workers; 0: no limit
    address_failures_per_min: 100 # failed authentications (wrong signature or unknown key) allowed per address and
                                # minute; further failures get SlowDown; 0: no limit
    transfer_memory_bytes: auto # memory for the buffers of all uploads and downloads together, across all workers;
                                # auto: a quarter of the memory that the server may use
  read_only: false              # reject writes and do no background work, as in a drill on a copy of a store
  extension: ""                 # Python file whose `init_app(app)` adds hooks and routes to the Flask application;
                                # empty: none
  dual_stack: false             # if host is 0.0.0.0, serve S3 and the console on IPv6 too, where the machine supports
                                # that
  minio_skip: []                # what a take-over of MinIO's volume may leave out, such as sse-c; if the server refuses
                                # to start, its message names the value to add

# The root user, other users and single sign-on. See docs/tasks/users.md.
auth:
  enabled: true                 # authenticate requests; false: anyone has full access
  allow_v2: presigned           # accept Signature Version 2: true, false, or presigned (only in presigned URLs and
                                # forms, where boto3 uses it by default)
  access_key: bleepstore        # the root user's access key
  access_key_file: ""           # file to read access_key from
  secret_key: bleepstore-secret # the root user's secret key; the default is accepted only if server.host is a loopback
                                # address
  secret_key_file: ""           # file to read secret_key from
  users: []                     # additional users, such as `[{name: ann, access_key: ann-key, secret_key_file:
                                # /run/secrets/ann}]`; secret_key may replace the file, and id sets the canonical user
                                # ID
  users_file: ""                # file of additional users, one ACCESS_KEY:SECRET_KEY per line
  admin_token: ""               # bearer token for the administration API; empty: only signed requests are accepted
  admin_token_file: ""          # file to read admin_token from
  openid_config_url: ""         # OpenID configuration URL of an identity provider, whose tokens can be exchanged for
                                # temporary credentials; it ends in /.well-known/openid-configuration
  openid_client_id: ""          # audience that OpenID tokens must have
  openid_client_secret: ""      # the console's secret at the OpenID provider; empty: a public client
  openid_client_secret_file: "" # file to read openid_client_secret from
  openid_scopes: openid,profile,email # scopes that the console asks for, comma-separated
  openid_claim_name: policy     # OpenID token claim that lists the user's policies
  openid_keys_url: ""           # URL of the OpenID provider's public keys; empty: the jwks_uri in its configuration
  openid_ca_file: ""            # PEM file of CA certificates for verifying the OpenID provider; empty: the system's CAs
  openid_token_file: ""         # file with a bearer token to send to the OpenID provider, as Kubernetes requires; the
                                # token may be rotated
  identity_key: ""              # passphrase that encrypts the secret keys of users kept in the metadata; empty: use
                                # secret_key
  identity_key_file: ""         # file to read identity_key from
  former_identity_key: ""       # previous identity_key or secret_key; set it for the first start after changing that
                                # key
  former_identity_key_file: ""  # file to read former_identity_key from
  spare_identity_key_file: ""   # file with a random second passphrase, created if missing; with it, a change needs no
                                # former_identity_key

# The database that records buckets, objects and users. See docs/operate/metadata.md.
metadata:
  engine: sqlite                # metadata engine: sqlite, postgres, raft, redis, dynamodb, firestore, cosmos, rocksdb,
                                # local, memory
  sqlite:
    path: ./data/metadata.db    # SQLite file for the metadata; must not be on a network file system
    synchronous: full           # durability of commits; full: every acknowledged write is durable; normal: faster, but
                                # a power failure may lose the latest commits
  postgres:
    url: ""                     # URL such as postgresql://user:password@host/database; it may have libpq's parameters
    schema: bleepstore          # schema for all tables, so that several stores can share one database; never change it
    connections_max: 10         # maximum database connections per worker
    require_persistence: true   # refuse to use a PostgreSQL that may lose acknowledged writes; set to false for
                                # disposable stores
  raft:
    urls: []                    # comma-separated URLs of the rqlite nodes, such as http://rqlite-0:4001
    username: ""                # the rqlite user, who needs the execute, query, status and ready permissions
    password: ""                # password of the rqlite user
    ca_file: ""                 # PEM file of CA certificates for verifying rqlite; empty: the system's CAs
    tls_server_name: ""         # name that rqlite's certificates must have; empty: the host in the URL
  redis:
    url: ""                     # URL such as redis://:password@host:6379/0; rediss:// for TLS
    prefix: "bleepstore:"       # prefix of all Redis keys, so that several stores can share one Redis; never change it
    require_persistence: true   # refuse to use a Redis that may lose acknowledged writes when it stops; set to false
                                # for disposable stores
  rocksdb:
    path: ./data/metadata.rocksdb # directory of the RocksDB database
  local:
    root_dir: ./data/metadata   # directory of the JSON Lines files
    compact_on_startup: true    # rewrite large files at startup to drop superseded records
  dynamodb:
    table: ""                   # DynamoDB table for the metadata; created if missing
    region: ""                  # region of the table; empty: taken from the AWS configuration
    endpoint_url: ""            # URL of a DynamoDB-compatible service; empty: use AWS
  firestore:
    collection: bleepstore      # Firestore collection for the metadata; never change it
    project: ""                 # Google Cloud project of the database; empty: taken from the credentials
    credentials_file: ""        # JSON key file of a service account; empty: use the default credentials
    endpoint_url: ""            # URL of a Firestore emulator; empty: use Google Cloud
  cosmos:
    database: bleepstore        # Cosmos DB database for the metadata; created if missing
    container: metadata         # Cosmos DB container for the metadata; never change it
    endpoint: ""                # URL of the Cosmos DB account, such as https://NAME.documents.azure.com, for
                                # authenticating with the identity of the machine or pod
    connection_string: ""       # connection string with the account key, as an alternative to endpoint
  accept_weak_durability: false # start with a stock rqlited, a Redis that hides CONFIG, or SQLite on NFS or SMB, which
                                # may lose writes

# This node and its peers. See docs/operate/cluster.md.
cluster:
  node_id: ""                   # name of this node, unique in the cluster; empty: the host name
  peers: []                     # comma-separated HOST:PORT addresses of the cluster's nodes, which may include this
                                # one; empty: no cluster
  discovery: static             # how to find the nodes; static: each peer is one node; dns: each peer's name resolves
                                # to several
  expected_nodes: 3             # with discovery: dns, the number of nodes that form a new cluster
  auto_join: false              # a new, empty node joins the cluster by itself, once all nodes in cluster.peers are
                                # running
  bind_addr: 0.0.0.0:9300       # HOST:PORT on which to listen for other nodes; rqlite takes the next two ports
  advertise_addr: ""            # HOST:PORT at which other nodes reach this one; empty: derived from bind_addr and the
                                # host name
  data_dir: ./data/cluster      # directory for this node's state, its metadata and, by default, its object data
  secret: ""                    # secret by which the nodes authenticate each other: at least 32 characters, and the
                                # same on every node
  secret_file: ""               # file to read cluster.secret from
  tls: true                     # encrypt object data between nodes; metadata is always encrypted
  rqlited: rqlited              # the rqlited program, as a path or a name on PATH; by default the wheel's own, if it
                                # has one
  read_consistency: linearizable # consistency level of reads with the raft engine; other engines always see every
                                # acknowledged write
  zone: ""                      # name of this node's rack or availability zone; empty: no zones

# Where the bytes of objects are stored. See docs/operate/storage.md.
storage:
  backend: local                # storage backend: local, erasure, tiered, memory, sqlite, aws, gcp, azure
  inline_max_bytes: 65536       # objects up to this size are stored inline in the metadata; 0: disabled
  cache_max_bytes: 16777216     # size of each worker's cache of small, frequently read objects; 0: disabled
  garbage_grace_s: auto         # seconds before the data of deleted objects is removed; auto: 60 on one disk, 3600 on
                                # several or a service
  orphan_grace_s: 3600          # seconds before a blob that no object refers to counts as an orphan
  orphan_keep_s: 604800         # seconds to keep orphans in quarantine; 0: delete them at once, however many there are
  encrypted_at_rest: false      # declare that the underlying disk or service encrypts data, so that
                                # x-amz-server-side-encryption: AES256 is accepted and echoed
  upload_expiry_days: 7         # days after which incomplete uploads are aborted, unless a lifecycle rule says when
  reserve_bytes: auto           # reject uploads when free space falls below this; auto: the smaller of 1 GiB and 5% of
                                # the disk
  verify_reads: first           # when a GET verifies checksums: first (unless a cached block was just verified),
                                # always, or never
  scrub_every_days: 30          # days between automatic scrubs of inline data and of blobs on one disk; 0: disabled
  scrub_bytes_per_s: 33554432   # bytes per second that an automatic scrub reads
  backends: {}                  # additional backends by name, each with backend, buckets, location, default and that
                                # backend's own settings, such as `{cold: {backend: aws, storage_class: GLACIER, aws:
                                # {bucket: archive}}}`
  adopt: ""                     # one-time token that lets this store claim a storage location; the server prints it
                                # when it refuses to start
  local:
    root_dir: ./data/objects    # directory for object data
    direct_writes: true         # bypass the page cache when writing; set to false if the disk is slow and objects are
                                # read soon after upload
  erasure:
    disks: []                   # comma-separated directories, one on each disk; /disk{1...4} stands for four
    data: auto                  # data fragments per blob; 1: store copies; auto: depends on the number of disks
    parity: auto                # parity fragments per blob, which is how many disks may be lost
    packs: true                 # append small fragments to shared files, on ext4 and XFS; false: a file for each
    scrub_every_days: 30        # days between automatic scrubs of each disk; 0: disabled
    scrub_bytes_per_s: 33554432 # bytes per second that an automatic scrub reads from each disk
    heal_bytes_per_s: 0         # bytes per second that each healing task reads and writes; 0: no limit
  tiered:
    cold: aws                   # backend of the cold tier: aws, gcp, azure or directory
    directory: ""               # with cold: directory, an absolute path on a second disk or a NAS
    ack: hot                    # acknowledge a write when it is in the hot tier (hot) or in both tiers (cold)
    ack_timeout_s: 45           # with ack: cold, seconds that a write waits for the cold tier
    lag_max_bytes: auto         # reject uploads while this many bytes wait for the cold tier; auto: 95% of
                                # hot.max_bytes
    keep_hours: 168             # how many hours back `tier rebuild` can go; deleted data stays in the cold tier that
                                # long
    read_back: true             # download each blob after its upload to verify it; false: rely on the service's
                                # checksum
    auto_rebuild: false         # if the data directory has no database at startup, rebuild the store that the cold tier
                                # has
    hot:
      max_bytes: 10737418240    # maximum size of the hot tier; in a cluster: in total, without redundancy; unlimited:
                                # never evict
  memory:
    max_size_bytes: 1073741824  # maximum total size of object data
    persistence: false          # write a snapshot file periodically, and load it at startup
    snapshot_path: ./data/memory.snapshot # path of the snapshot file
    snapshot_interval_s: 60     # seconds between snapshots, if something has changed
  sqlite:
    path: ./data/objects.db     # SQLite file for object data; must not be on a network file system
  aws:
    bucket: ""                  # bucket for object data
    prefix: ""                  # prefix for the names of all stored blobs
    region: ""                  # region of the bucket; empty: taken from the AWS configuration
    endpoint_url: ""            # URL of an S3-compatible service; empty: use AWS
    use_path_style: false       # use path-style requests, with the bucket in the path instead of the host name
    access_key_id: ""           # access key; empty: boto3's credential chain
    secret_access_key: ""       # secret key for access_key_id
  gcp:
    bucket: ""                  # bucket for object data
    prefix: ""                  # prefix for the names of all stored blobs
    project: ""                 # Google Cloud project of the bucket; empty: taken from the credentials
    endpoint_url: ""            # URL of a service compatible with Google Cloud Storage; empty: use Google Cloud
    credentials_file: ""        # JSON key file of a service account; empty: use the default credentials
  azure:
    container: ""               # container for object data
    prefix: ""                  # prefix for the names of all stored blobs
    account: ""                 # storage account name; not needed with a connection string
    endpoint_url: ""            # custom URL of the storage account; empty: the standard Azure URL
    connection_string: ""       # connection string with the account key
    use_managed_identity: false # authenticate with the managed identity of the machine or pod instead of a key
  origins: {}                   # existing buckets and directories by name, which the server serves under their own
                                # keys, such as `{nas: {backend: directory, path: /mnt/photos, attach_as: photos}}`;
                                # with `writable: true` or `gateway: true`, it also writes to one

# Master keys and key management services. See docs/tasks/encryption.md.
encryption:
  keys: []                      # master keys, each as NAME:BASE64; the first encrypts new objects, and the others only
                                # decrypt
  keys_file: ""                 # file to read the master keys from, one per line
  by_default: auto              # encrypt new objects even if neither the request nor the bucket asks for it: true,
                                # false, or auto (if all nodes have a master key, except in buckets with an origin)
  kms: ""                       # key management service for aws:kms: aws or vault; empty: use the master keys
  kms_key_id: ""                # default KMS key, for requests that do not specify one
  kms_region: ""                # region of AWS KMS
  kms_endpoint_url: ""          # URL of Vault (empty: VAULT_ADDR) or of a service compatible with AWS KMS
  kms_token_file: ""            # file with the Vault token, which may be rotated; empty: use VAULT_TOKEN
  former_kms: ""                # previous key management service (aws or vault), used only to decrypt older objects
  former_kms_endpoint_url: ""   # URL of former_kms; kms_region and kms_token_file apply to both services
  lost_keys: []                 # names of master keys that are lost; the server starts although their objects cannot be
                                # read

# The pace of lifecycle rules. See docs/tasks/lifecycle.md.
lifecycle:
  day_seconds: 86400            # length of a day in lifecycle rules, in seconds; shorten it to test rules

# The trash of new buckets. See docs/tasks/trash.md.
trash:
  keep: "off"                   # how long a new bucket's trash keeps what is deleted or overwritten: 1h to 90d, or off

# The log of changes behind notifications, the event queue and replication. See docs/tasks/queue.md.
feed:
  keep_hours: 24                # hours for which the change feed keeps events for replay, if notifications, the queue
                                # or replication are on
  backlog_max: 10000000         # maximum number of changes that the feed keeps; a target that falls further behind
                                # misses the oldest
  refill_replicas: true         # send replicas again when a destination has lost them; if false, only report the loss

# The targets of bucket notifications. See docs/tasks/targets.md.
notifications:
  targets: []                   # webhooks and brokers to which buckets may send notifications, such as `[{name:
                                # primary, type: webhook, url: 'https://example.com/events'}]`

# The event queue and its broker. See docs/tasks/queue.md.
queue:
  enabled: false                # publish an event to a broker for every change to a bucket or object
  backend: redis                # the broker: redis, rabbitmq or kafka
  consistency: write-through    # when to publish; write-through: at once; async: in batches; sync: at once, and hold
                                # each response until the broker confirms
  sync_timeout_ms: 5000         # with consistency: sync, milliseconds after which a held request gets 504
  max_retries: 3                # retries of an event that the broker refuses, before it becomes a dead letter
  retry_delay_ms: 1000          # milliseconds between attempts to publish an event
  ca_file: ""                   # PEM file of CA certificates for verifying the broker; empty: the system's
  redis:
    url: ""                     # URL such as redis://:password@host:6379/0; rediss:// for TLS
    stream_prefix: bleepstore   # events are added to the stream PREFIX:events
    consumer_group: bleepstore  # consumer group to create on the stream; empty: none
  rabbitmq:
    url: ""                     # URL such as amqp://user:password@host:5672/%2F; amqps:// for TLS
    exchange: bleepstore        # exchange to publish to; the routing key is the event's type
    exchange_type: topic        # type of the exchange: topic, direct or fanout
    queue_prefix: bleepstore    # the queue PREFIX.events is bound to all events; empty: no queue
    durable: true               # the exchange, the queue and the messages survive a restart of RabbitMQ
  kafka:
    brokers: []                 # comma-separated HOST:PORT addresses of brokers
    topic_prefix: bleepstore    # events go to the topic PREFIX.events, keyed by bucket
    acks: all                   # who must have an event before it is confirmed: all (the replicas), 1 (the leader) or 0
                                # (nobody)
    tls: false                  # connect to the brokers with TLS
    sasl_mechanism: ""          # SASL mechanism: plain, scram-sha-256 or scram-sha-512; empty: plain, if there is a
                                # user
    username: ""                # SASL user; empty: no authentication
    password: ""                # password of the SASL user

# The limits of S3 Select. See docs/connect/select.md.
select:
  queries_max: 2                # maximum number of queries that each worker runs at once
  memory_bytes: 1073741824      # memory limit of one query
  timeout_s: 600                # time limit of one query, in seconds

# The tokens and credentials of the Iceberg catalogue. See docs/connect/iceberg.md.
iceberg:
  plain_tokens: false           # accept requests for tokens, which carry a secret key, without TLS and from other
                                # machines
  session_seconds: 3600         # longest life of a table's credentials; a token lasts three quarters of it

# Metrics, health checks, traces and the audit log. See docs/operate/monitoring.md.
observability:
  metrics: true                 # collect metrics and serve /metrics
  metrics_bind: ""              # HOST:PORT or :PORT of a separate listener for metrics and health checks; the S3 port
                                # then serves no metrics; empty: use the S3 port
  metrics_token: ""             # bearer token required to read metrics; empty: no token is required, but metrics on the
                                # S3 port name no buckets
  metrics_token_file: ""        # file to read metrics_token from
  bucket_labels_max: 100        # maximum number of bucket labels in metrics, assigned in order of first request; other
                                # buckets are labelled __other__
  health_check: true            # serve /health, /healthz and /readyz
  traces_endpoint_url: ""       # URL of an OpenTelemetry collector that accepts traces over HTTP, such as
                                # http://collector:4318/v1/traces; needs the extra `traces`; empty: disabled
  traces_sample_percent: 100    # percentage of requests to trace, unless the caller has made the sampling decision
  audit_file: ""                # audit log file, with one JSON line per request and object; empty: disabled
  audit_file_max_bytes: 104857600 # size at which audit_file is renamed, and a new file begins; 0: never
  audit_keep_files: 0           # number of renamed audit files to keep; older ones are deleted; 0: keep all
  audit_targets: []             # webhooks and brokers that receive the audit log, as in notifications.targets, such as
                                # `[{name: siem, type: webhook, url: 'https://example.com/audit'}]`
  metrics_public: false         # name buckets and targets in the metrics on the S3 port, for anybody, unless
                                # metrics_token is set

# The certificate for outgoing connections. See docs/operate/client-certificates.md.
client:
  cert_file: ""                 # PEM file with the client certificate that commands, replication and the aws backend
                                # present to a server
  key_file: ""                  # PEM file with that certificate's private key; empty: it is in cert_file

# Scheduled backups and safety copies. See docs/tasks/backups.md.
backup:
  repository: ""                # absolute path or s3://bucket/prefix for scheduled backups; empty: disabled
  endpoint_url: ""              # URL of the repository's S3-compatible service; empty: use AWS
  every_s: 86400                # seconds from the end of one scheduled backup to the next
  keep: 7                       # number of scheduled snapshots to keep; 0: all
  metadata_only: false          # leave the blobs out of scheduled backups
  scratch_dir: ""               # directory for a scheduled backup's temporary copy of the metadata; empty: the data
                                # directory
  safety_copy_every_s: 21600    # seconds between safety copies of the metadata, with the sqlite engine and the local
                                # backend; 0: disabled
