# Every setting with its default value. All are optional: `bleepstore serve` needs no configuration file.
# To use this file, run: bleepstore serve --config bleepstore.yaml
#
# Each setting can also be given as an environment variable (server.port is BLEEPSTORE_SERVER_PORT) or as a flag
# (--server.port 9001). A flag overrides a variable, and a variable overrides this file.
#
# Relative paths in this file start from its directory. In flags and variables, they start from the working directory.
# ${NAME} in a value is replaced with that environment variable. Write $${ for a literal ${.

server:
  host: 127.0.0.1          # the default secret key is accepted only on a loopback address
  port: 9000
  region: us-east-1        # region that requests must be signed for; "" accepts any
  domain: ""               # for virtual-hosted-style requests: with s3.example.com, use BUCKET.s3.example.com
  trusted_proxies: []      # proxies whose X-Forwarded-For and X-Forwarded-Proto are trusted: [10.0.0.0/8]
  signing_hosts: []        # additional host[:port] values that clients may sign for: [minio:9000]
  cors_origins: []         # origins allowed to access buckets that have no CORS rules: [https://app.example.com]
  workers: auto            # worker processes; auto: one per CPU core and 256 MiB of memory, up to 8; 0: a single process
  log_level: info          # debug, info, warning, error
  log_format: text         # text, json
  read_only: false         # true: reject writes, and send and delete nothing; for a drill (docs/operate/operation.md)
  trust_clock: false       # true: object locks and lifecycle rules follow this machine's clock, even if it jumps
                           # (docs/operate/clocks.md)
  shutdown_timeout_s: 30
  max_object_size_bytes: 53687091200000
  default_buckets: []      # created at startup if missing: [photos, "logs:versioned", "site:download"]
  state_file: ""           # buckets, users and targets to apply at startup and on SIGHUP (docs/tasks/state.md)
  console_bind: ""         # the web console, such as ":9001"; auto: the S3 port + 1, if it is free
  console_enabled: true    # false: console_bind serves only the API reference and health checks
  console_url: ""          # URL at which browsers reach the console through a proxy; it may have a path
  public_url: ""           # URL at which clients reach S3, for the links that the console shows
  admin_bind: ""           # listener for the administration API, which `bleepstore admin` uses, such as
                           # "127.0.0.1:9002"; auto: 127.0.0.1 on port + 2, if that port is free
  website_domain: ""       # with web.example.com, BUCKET.web.example.com serves the bucket's website on the S3 port
  website_bind: ""         # separate listener for websites, such as ":8080"; on it, the host www.example.com selects
                           # the bucket of that name
  minio_skip: []           # what a take-over of MinIO's volume may leave out, such as sse-c
  dual_stack: false        # if host is 0.0.0.0, serve S3 and the console on IPv6 too; true for `bleepstore server`
  grpc_bind: ""            # listener for the gRPC API, such as "127.0.0.1:9003"; other addresses need TLS
  extension: ""            # Python file whose init_app(app) adds hooks and routes to the Flask application
  short_way: true          # serve object and listing requests on the fast path, which bypasses Flask; false is slower
                           # and gives the same responses
  tls:
    cert_file: ""
    key_file: ""
    client_ca_file: ""     # PEM file of CAs; clients then need a certificate from one of them
  limits:
    header_timeout_s: 20
    body_stall_timeout_s: 30
    body_min_bytes_per_s: 1024
    keepalive_s: 65
    worker_connections: 1000
    user_requests_per_s: 0         # requests over these rate limits get SlowDown; 0: no limit
    address_requests_per_s: 0
    address_failures_per_min: 100  # wrong signatures and unknown keys per address; valid requests still succeed
    transfer_memory_bytes: auto    # buffers of all transfers together; auto: a quarter of the memory

auth:
  enabled: true
  allow_v2: presigned      # accept Signature Version 2: true, false, or presigned (in presigned URLs and forms only)
  access_key: bleepstore
  access_key_file: ""      # file to read access_key from
  secret_key: bleepstore-secret
  secret_key_file: ""
  admin_token: ""          # bearer token for the administration API; empty: only signed requests are accepted
  admin_token_file: ""
  openid_config_url: ""    # an identity provider's OpenID configuration, such as
                           # https://sso.example.com/realms/main/.well-known/openid-configuration
  openid_client_id: ""     # audience that OpenID tokens must have
  openid_client_secret: "" # the console's secret at the OpenID provider; empty: a public client
  openid_client_secret_file: ""
  openid_scopes: openid,profile,email # scopes that the console asks for
  openid_claim_name: policy # OpenID token claim that lists the user's policies
  openid_keys_url: ""      # URL of the OpenID provider's public keys; empty: the jwks_uri in its configuration
  openid_ca_file: ""       # PEM file of CA certificates for verifying the OpenID provider; empty: the system's CAs
  openid_token_file: ""    # file with a bearer token to send to the OpenID provider, as Kubernetes requires; the token
                           # may be rotated
  identity_key: ""         # passphrase that encrypts the secret keys of users kept in the metadata;
                           # empty: use secret_key
  identity_key_file: ""
  former_identity_key: ""  # previous identity_key or secret_key; set it for the first start after changing that key
  former_identity_key_file: ""
  spare_identity_key_file: ""  # file with a random second passphrase, created if missing; with it, a change of
                           #   identity_key or secret_key needs no former_identity_key
  users: []
  # users:
  #   - name: ann
  #     access_key: ann-key
  #     secret_key_file: /run/secrets/ann     # or secret_key
  #     id: ""                                # canonical user ID; derived from the name by default
  users_file: ""           # file of additional users, one ACCESS_KEY:SECRET_KEY per line

metadata:
  engine: sqlite           # sqlite, postgres, raft, redis, dynamodb, firestore, cosmos, rocksdb, local, memory
                           # (see docs/operate/metadata.md)
  sqlite:
    path: ./data/metadata.db
    synchronous: full      # normal is faster, but a power failure may lose the latest acknowledged writes
  postgres:
    url: ""                # postgresql://user:password@host/database
    schema: bleepstore     # schema for all tables; never change it
    connections_max: 10    # maximum database connections per worker
    require_persistence: true # false: accept a PostgreSQL that may lose acknowledged writes
  raft:
    urls: []               # the rqlite nodes: [http://rqlite-0:4001, http://rqlite-1:4001, http://rqlite-2:4001]
    username: ""
    password: ""
    ca_file: ""            # PEM file of CA certificates for verifying rqlite; empty: the system's CAs
    tls_server_name: ""    # name that rqlite's certificates must have; empty: the host in the URL
  redis:
    url: ""                # redis://:password@host:6379/0; rediss:// for TLS
    prefix: "bleepstore:"  # prefix of all Redis keys; never change it
    require_persistence: true # false: accept a Redis that may lose acknowledged writes
  rocksdb:
    path: ./data/metadata.rocksdb
  local:
    root_dir: ./data/metadata
    compact_on_startup: true # rewrite large files at startup to drop superseded records
  dynamodb:
    table: ""              # DynamoDB table for the metadata; created if missing
    region: ""             # region of the table; empty: taken from the AWS configuration
    endpoint_url: ""       # URL of a DynamoDB-compatible service; empty: use AWS

  firestore:
    collection: bleepstore # Firestore collection for the metadata; never change it
    project: ""            # Google Cloud project of the database; empty: taken from the credentials
    credentials_file: ""   # JSON key file of a service account; empty: use the default credentials
    endpoint_url: ""       # URL of a Firestore emulator; empty: use Google Cloud

  cosmos:
    database: bleepstore   # Cosmos DB database for the metadata; created if missing
    container: metadata    # Cosmos DB container for the metadata; never change it
    endpoint: ""           # https://NAME.documents.azure.com, to authenticate with the identity of the machine or pod
    connection_string: ""  # connection string with the account key, as an alternative to endpoint

cluster:                   # see docs/operate/cluster.md
  node_id: ""              # name of this node, unique in the cluster; empty: the host name
  peers: []                # the nodes, such as [node-1:9300, node-2:9300, node-3:9300]; empty: no cluster
  discovery: static        # dns: each peer's name resolves to several nodes
  expected_nodes: 3        # with discovery: dns, the number of nodes that form a new cluster
  bind_addr: 0.0.0.0:9300  # where to listen for other nodes; rqlite takes the next two ports
  advertise_addr: ""       # where other nodes reach this one; empty: derived from bind_addr and the host name
  data_dir: ./data/cluster # this node's state, its metadata and, by default, its object data
  secret: ""               # at least 32 characters, the same on every node
  secret_file: ""          # file to read secret from
  tls: true                # encrypt object data between nodes; metadata is always encrypted
  rqlited: rqlited         # the rqlited program, as a path or a name to find on PATH
  read_consistency: linearizable # the raft engine also supports eventual, bounded, session, leader and strong
  zone: ""                 # name of this node's rack or availability zone; empty: no zones

storage:
  backend: local           # local, erasure, tiered, memory, sqlite, aws, gcp, azure
  inline_max_bytes: 65536  # objects up to this size are stored inline in the metadata; 0: disabled
  cache_max_bytes: 16777216 # size of each worker's cache of small, frequently read objects; 0: disabled
  garbage_grace_s: auto    # seconds before the data of deleted objects is removed; auto: depends on the backend
                           # (local: 60)
  orphan_grace_s: 3600     # seconds before a blob that no object refers to counts as an orphan
  orphan_keep_s: 604800    # seconds to keep orphans in quarantine; 0 (the default if orphan_grace_s is set): delete
                           # them at once, however many there are
  encrypted_at_rest: false # declare that the underlying disk or service encrypts data, so that
                           # x-amz-server-side-encryption: AES256 is accepted and echoed
  upload_expiry_days: 7    # days after which incomplete multipart uploads are aborted
  reserve_bytes: auto      # reject uploads when free space falls below this; auto: min(1 GiB, 5% of the disk)
  verify_reads: first      # when a GET verifies checksums: first (once in ten minutes for each blob), always, or never
  scrub_every_days: 30     # days between automatic scrubs of inline data and of blobs on one disk; 0: disabled
  scrub_bytes_per_s: 33554432 # read rate of an automatic scrub
  adopt: ""                # one-time token that lets this store take over a storage location; the server prints it when
                           # it refuses to start
  backends: {}             # additional backends by name (see docs/operate/storage.md), such as
                           # {cold: {backend: aws, storage_class: GLACIER, aws: {…}}}
  origins: {}              # existing buckets and directories to serve, by name (see docs/tasks/origins.md), such as
                           # {nas: {backend: directory, path: /mnt/photos, attach_as: photos}}
  local:
    root_dir: ./data/objects
    direct_writes: true    # bypass the page cache when writing; set to false if the disk is slow and objects are read
                           # soon after upload
  erasure:                 # see docs/operate/erasure.md
    disks: []              # one directory on each disk, such as ["/disk{1...4}"]
    data: auto             # data fragments per blob; 1: store copies
    parity: auto           # parity fragments per blob, which is how many disks may be lost
    scrub_every_days: 30   # days between automatic scrubs of each disk; 0: disabled
    scrub_bytes_per_s: 33554432 # read rate of an automatic scrub, per disk
    heal_bytes_per_s: 0    # read and write rate of each healing task; 0: no limit
  tiered:                  # see docs/operate/tiered.md
    cold: aws              # backend of the cold tier: aws, gcp or azure, with its settings below
    ack: hot               # cold: acknowledge a write only when the cold tier has it
    ack_timeout_s: 45      # how long a write waits for that
    lag_max_bytes: auto    # uploads get SlowDown while this much waits; auto: 95 % of hot.max_bytes
    keep_hours: 168        # how far back `bleepstore tier rebuild` can go
    read_back: true        # download each blob after its upload to verify it
    auto_rebuild: false    # if there is no database at startup, rebuild the store that the cold tier has
    hot:
      max_bytes: 10GiB     # size of the hot tier, which is in local.root_dir
  memory:
    max_size_bytes: 1073741824
    persistence: false     # write a snapshot file periodically, and load it at startup
    snapshot_path: ./data/memory.snapshot
    snapshot_interval_s: 60
  sqlite:
    path: ./data/objects.db
  aws:
    bucket: ""
    prefix: ""             # prefix for the names of all stored blobs
    region: ""
    endpoint_url: ""       # URL of an S3-compatible service; empty: use AWS
    use_path_style: false
    access_key_id: ""      # access key; empty: boto3's credential chain
    secret_access_key: ""
  gcp:
    bucket: ""
    prefix: ""
    project: ""
    endpoint_url: ""
    credentials_file: ""   # JSON key file of a service account; empty: use the default credentials
  azure:
    container: ""
    prefix: ""
    account: ""            # storage account name; not needed with a connection string
    endpoint_url: ""
    connection_string: ""
    use_managed_identity: false

encryption:
  keys: []                 # master keys, each as "NAME:BASE64"; the first encrypts new objects, and the others only
                           # decrypt (see docs/tasks/encryption.md)
  keys_file: ""            # file to read the master keys from, one per line
  by_default: false        # encrypt all new objects, even if neither the request nor the bucket specifies encryption
  kms: ""                  # key management service for aws:kms: aws or vault; empty: use the master keys
  kms_key_id: ""           # default KMS key, for requests that do not specify one
  kms_region: ""
  kms_endpoint_url: ""     # URL of Vault (empty: VAULT_ADDR) or of a service compatible with AWS KMS
  kms_token_file: ""       # file with the Vault token, which may be rotated; empty: use VAULT_TOKEN
  former_kms: ""           # previous key management service (aws or vault), used only to decrypt older objects
  former_kms_endpoint_url: ""

lifecycle:
  day_seconds: 86400       # length of a day in lifecycle rules, in seconds; shorten it to test rules

client:                    # the certificate that commands, replication and the aws backend present to a server
  cert_file: ""
  key_file: ""             # empty: the key is in cert_file

backup:                    # see docs/tasks/backups.md
  repository: ""           # an absolute path or s3://bucket/prefix; empty: no scheduled backups
  endpoint_url: ""         # for a bucket on a service other than AWS
  every_s: 86400           # from the end of one backup to the next
  keep: 7                  # snapshots to keep; 0: all
  metadata_only: false     # leave out the blobs
  scratch_dir: ""          # for the temporary copy of the metadata; empty: the data directory
  safety_copy_every_s: 21600  # between copies of the SQLite metadata in the data directory; 0: disabled

select:                    # S3 Select
  queries_max: 2           # queries that each worker runs at once
  memory_bytes: 1GiB       # memory limit of one query
  timeout_s: 600           # time limit of one query

feed:                      # the log of changes behind notifications, the event queue and replication
  keep_hours: 24           # how long events can be replayed
  backlog_max: 10000000    # a target that falls further behind misses the oldest changes
  refill_replicas: true    # send replicas again when a destination has lost them

notifications:
  targets: []              # webhooks and brokers to which buckets may send notifications (see docs/tasks/targets.md), such as
                           # {name: primary, type: webhook, url: "https://example.com/events"}

queue:                     # publishes an event for every change; see docs/tasks/queue.md
  enabled: false
  backend: redis           # redis, rabbitmq or kafka
  consistency: write-through  # write-through: at once; async: in batches; sync: the response waits for the broker
  sync_timeout_ms: 5000    # with sync, a request whose event is not confirmed in this time gets 504
  max_retries: 3           # of an event that the broker refuses; an outage is retried for as long as it lasts
  retry_delay_ms: 1000
  ca_file: ""              # CA certificates for verifying the broker; empty: the system's
  redis:
    url: ""                # redis://:password@host:6379/0; rediss:// for TLS
    stream_prefix: bleepstore   # events are added to the stream PREFIX:events
    consumer_group: bleepstore  # created on the stream; empty: none
  rabbitmq:
    url: ""                # amqp://user:password@host:5672/%2F; amqps:// for TLS
    exchange: bleepstore   # the routing key is the event's type
    exchange_type: topic   # topic, direct or fanout
    queue_prefix: bleepstore  # the queue PREFIX.events is bound to all events; empty: no queue
    durable: true
  kafka:
    brokers: []            # HOST:PORT of one or more brokers
    topic_prefix: bleepstore  # events go to the topic PREFIX.events, keyed by bucket
    acks: all              # all, 1 or 0
    tls: false
    sasl_mechanism: ""     # plain, scram-sha-256 or scram-sha-512
    username: ""
    password: ""

observability:
  metrics: true
  metrics_bind: ""         # separate listener for metrics and health checks, such as ":9100"; the S3 port then serves
                           # no metrics
  metrics_token: ""        # bearer token required to read metrics; empty: no token is required
  metrics_token_file: ""
  bucket_labels_max: 100   # maximum number of bucket labels in metrics, assigned in order of first request; other
                           # buckets are labelled __other__
  health_check: true
  traces_endpoint_url: ""  # collector that receives a span for every request, such as http://collector:4318/v1/traces;
                           # requires the extra traces
  traces_sample_percent: 100
  audit_file: ""           # audit log file, with one JSON line per request; empty: disabled
