# Every value with its default. README.md shows them as a table. Names that are not listed here are rejected.

mode: embedded # embedded: one pod that stores objects on its volume. gateway: objects are in a storage service under generated names (to keep their keys, see origins), and several pods can share a database (metadata.engine). cluster: pods that store objects on their volumes; three or more survive the loss of any one
replicas: null # number of pods; by default 1, or 3 for a cluster, which may also begin with 1. Otherwise, more than one requires gateway mode and a shared metadata engine: postgres, raft, redis, dynamodb, firestore or cosmos
nameOverride: "" # replaces the chart's name in names and labels
fullnameOverride: "" # replaces RELEASE-bleepstore in the names of all objects
commonLabels: {} # added to every object
commonAnnotations: {} # added to every object

image:
  registry: "" # registry host; global.imageRegistry overrides it
  repository: bleepstore # with this name and no registry, a published chart uses the images published with it
  tag: "" # defaults to the chart's appVersion, followed by -cluster if the pods run rqlite
  digest: "" # sha256:…, used instead of the tag
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets; global.imagePullSecrets are added

# Additional server settings, in the format of bleepstore.example.yaml, such as {server: {region: eu-west-1, workers:
# 2}}. Settings that other values determine are rejected here.
config: {}
domain: "" # the host name that clients use, such as s3.example.com; bucket.s3.example.com then addresses a bucket. Separate several names with commas

# The root user.
auth:
  accessKey: bleepstore
  secretKey: "" # if empty, generated at the first install, and kept across upgrades and after uninstalling
  existingSecret: "" # an existing Secret with both keys, used instead of the two values above
  accessKeyKey: access-key # this value and secretKeyKey name the entries in that Secret
  secretKeyKey: secret-key
  identitySecret: "" # a Secret with the string that encrypts the secret keys of users with a policy; if empty, the root user's secret key is used, with a spare key beside the data
  identityKeyKey: identity-key # the entry in identitySecret that holds the string
  formerIdentityKeyKey: "" # the entry that holds the previous string, needed for the first start after a change

encryption:
  existingSecret: "" # a Secret with the master keys, one NAME:BASE64 per line; the first encrypts all new objects
  keysKey: master-keys # the entry in that Secret that holds the master keys

# Buckets to create at startup if they do not exist: {name: photos, policy: none, versioning: true}. Buckets are never
# removed. If you change a bucket's policy here, the public access that it had from this list ends. `trash: 7d`
# keeps what a bucket loses (docs/tasks/trash.md), and is applied like `state`. `config.trash.keep` does so for all new buckets.
buckets: []
# Additional users: {accessKey: ann, secretKey: …}, or {accessKey: ann, existingSecret: …, existingSecretKey: …}. A user
# with a policy may do what the policy allows. A user without one owns only the buckets that they create. Removing an
# entry here or in svcaccts revokes its key.
users: []
policies: [] # {name: photos, statements: [{resources: ["arn:aws:s3:::photos/*"], actions: ["s3:GetObject"]}]}; optional: effect, conditions
svcaccts: [] # additional access keys for users with a policy: {accessKey: …, secretKey: …, user: ann}, or with existingSecret; policy: {statements: […]} narrows a key's permissions
# A state file (docs/tasks/state.md) with buckets and their settings, groups, roles and targets. It goes into a ConfigMap, so
# write secrets as ${NAME}, and set those variables with extraEnv.
state: {}
# This Job applies state, policies, users with a policy and svcaccts to the running server, after each install, upgrade
# and rollback. Without it, the server applies them when it starts, so a change restarts it.
identitiesJob:
  enabled: null # by default true, unless `state` needs files or variables that only the server has, or the Job could not log in
  resources: {} # defaults to small requests and the server's limits
  podAnnotations: {}

# This Job tries the new image, settings and state before each upgrade. A mistake fails the upgrade, which then changes
# nothing.
upgradeCheck:
  enabled: true
  resources: {} # defaults to small requests and the server's limits
  podAnnotations: {}

metadata:
  engine: sqlite # sqlite, local and rocksdb use the pod's volume. postgres, raft, redis, dynamodb, firestore and cosmos are services, configured in config.metadata. memory loses everything on restart. With plugin.enabled, use the name of the plug-in's engine. In cluster mode, the default stands for raft, which the pods run themselves
  # An engine provided by a package in your own image (entry point bleepstore.metadata). Configure it through extraEnv.
  plugin:
    enabled: false
    shared: false # whether several pods may use the engine at once, which allows replicas and autoscaling in gateway mode

# Where objects larger than storage.inline_max_bytes are stored. Smaller objects are stored in the metadata.
storage:
  backend: local # local, sqlite or memory in embedded mode; aws, gcp or azure in gateway mode, or with tiered. In cluster mode, the default stands for erasure
  tiered: false # use the volumes as a hot tier: in gateway or cluster mode in front of the service, or in embedded or cluster mode in front of config.storage.tiered.directory. Its settings are config.storage.tiered. A cluster's hot tier defaults to 70% of persistence.size
  aws:
    bucket: ""
    prefix: ""
    region: ""
    endpointUrl: "" # the URL of another S3-compatible service
    usePathStyle: false
    existingSecret: "" # a Secret with an access key pair; if empty, the pod's identity is used (serviceAccount.annotations)
    accessKeyIdKey: access-key-id
    secretAccessKeyKey: secret-access-key
  gcp:
    bucket: ""
    prefix: ""
    project: ""
    endpointUrl: ""
    existingSecret: "" # a Secret with a service account's JSON file; if empty, the pod's identity is used
    credentialsKey: credentials.json
  azure:
    container: ""
    prefix: ""
    account: ""
    endpointUrl: ""
    useManagedIdentity: false # use the pod's identity instead of a connection string
    existingSecret: "" # a Secret with a connection string
    connectionStringKey: connection-string

origins: {} # existing data to serve, by name. Each has volume and an optional path, or aws, gcp or azure as in `storage`; and optionally attachAs, anonymous, verifyEtags, tags, exclude and includeBackups. With writable, clients' changes go to it. With gateway, each of its folders is a writable bucket; that is unrelated to `mode: gateway`. A writable claim needs allowFsGroup, with which Kubernetes may change the group and mode of its files, or a null podSecurityContext.fsGroup

# Applies only in cluster mode. config.storage.erasure chooses the code, which is three copies by default.
cluster:
  existingSecret: "" # a Secret with at least 32 characters by which the nodes authenticate each other; if empty, one is generated and kept
  existingSecretKey: secret # the entry in that Secret
  antiAffinity: required # whether pods must be in different topologyKey domains: required, preferred or none
  topologyKey: kubernetes.io/hostname # topology.kubernetes.io/zone puts each pod into another zone
  zones: false # spread the pods over the machines' zones, and give each node the zone in which it runs. Needs Kubernetes 1.35
  convert: false # turn the release's existing single server into the first node, which cannot be undone
  disruptionBudget: true # create podDisruptionBudget even if that is not enabled
  networkPolicy: true # admit only the nodes to ports 9300 to 9302, even if networkPolicy is not enabled

# Each pod's volume for /data, which holds the metadata and, except in gateway mode, the objects. It must be a disk,
# because SQLite is unsafe on a network file system.
persistence:
  enabled: true # if false, the data is lost when the pod is deleted
  existingClaim: "" # a claim to use instead of a new one. If it has MinIO's data, the server takes them over
  subPath: "" # the directory in the volume that holds the data, as in MinIO's chart
  storageClass: "" # defaults to global.storageClass, then to the cluster's default; "-" means no storage class
  accessModes: [ReadWriteOnce]
  size: 10Gi
  annotations: {}
  labels: {}
  selector: {}
  retention: # what happens to the claim when the release is removed or scaled to zero: Retain or Delete
    whenDeleted: Retain
    whenScaled: Retain

# Scheduled backups, which one of the pods runs. Set repository or existingClaim to turn them on.
backup:
  repository: "" # s3://bucket/prefix, or a directory on a volume
  existingClaim: "" # a claim to mount at /backup, which is then the default repository; several pods need ReadWriteMany
  endpointUrl: "" # for a bucket on a service other than AWS
  existingSecret: "" # a Secret with the bucket's keys, which become the pod's AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
  accessKeyIdKey: access-key-id
  secretAccessKeyKey: secret-access-key
  everyHours: 24
  keep: 7 # snapshots to keep; 0 keeps all
  metadataOnly: false # leave out the object data

service:
  type: ClusterIP
  port: 9000
  nodePort: null
  clusterIP: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  externalTrafficPolicy: ""
  ipFamilyPolicy: ""
  annotations: {}
  labels: {}
  listenAddress: 0.0.0.0 # use "::" in clusters with IPv6

# TLS termination in the server itself.
tls:
  enabled: false
  existingSecret: "" # a Secret of type kubernetes.io/tls; defaults to the Secret of `certificate`
  certKey: tls.crt
  keyKey: tls.key
  clientCaSecret: "" # a Secret with CA certificates; every port but metrics.port then requires a client certificate
  clientCaKey: ca.crt
  clientCertSecret: "" # a Secret of type kubernetes.io/tls, which the jobs, tests, commands and replication present

# The web console. Its port also serves the API description and the health status.
console:
  enabled: false
  port: 9001
  hosts: [] # host names that the Ingress and HTTPRoute, if enabled, route to this port

# Exposes the administration API to the cluster, on its own port and Service. Inside the pod, `bleepstore admin` works
# without this.
admin:
  enabled: false
  port: 9002
  existingSecret: "" # a Secret with the token for programs that do not sign requests; if empty, a token is generated and kept across upgrades
  tokenKey: token # the entry in that Secret that holds the token

# Serves buckets as websites, on a separate port.
website:
  enabled: false
  port: 8080
  domain: "" # with web.example.com, a bucket's website is at bucket.web.example.com. Separate several names with commas
  hosts: [] # websites with their own host name, such as www.example.com; the bucket must have the same name

# The gRPC API, on a separate port of the Service. It needs tls.enabled, and is not in the slim image.
grpc:
  enabled: false
  port: 9003

# A cert-manager Certificate for the domain, *.domain, the console and website hosts, and the Service's names. Only tls
# and ingress use it.
certificate:
  enabled: false
  issuerRef: {} # {name: letsencrypt, kind: ClusterIssuer}
  secretName: "" # defaults to RELEASE-bleepstore-tls
  clusterNames: true # include the Service's in-cluster names, which public certificate authorities do not sign
  dnsNames: [] # additional names
  duration: ""
  renewBefore: ""
  privateKey: {rotationPolicy: Always}

ingress:
  enabled: false
  className: ""
  annotations: {} # for large uploads, raise the controller's limit on body size here
  hosts: [] # defaults to `domain`
  wildcard: true # also route *.HOST, for virtual-hosted buckets
  tls: false # uses the Secret in tlsSecret, or the Secret of `certificate`
  tlsSecret: ""

# Gateway API.
httpRoute:
  enabled: false
  parentRefs: [] # [{name: my-gateway, sectionName: https}]
  hosts: [] # defaults to `domain`
  wildcard: true # also route *.HOST
  annotations: {}

networkPolicy:
  enabled: false
  from: [] # who may reach the S3 port (NetworkPolicyPeer); if empty, everybody. The release's own pods are always allowed
  metricsFrom: [] # who may reach the separate metrics port
  adminFrom: [] # who may reach the administration API besides the release's own pods
  egress: [] # additional egress rules. Embedded mode has no others, and a cluster allows its own pods and DNS. A gateway, or a cluster with an outside database or a cold tier, allows all egress unless rules are given

serviceAccount:
  create: true
  name: "" # defaults to the full name, or to "default" if create is false
  annotations: {}
  automountToken: false

resources:
  requests: {cpu: 100m, memory: 256Mi}
  limits: {memory: 1Gi}
podSecurityContext: # set a field to null or "" to omit it. OpenShift assigns runAsUser, runAsGroup and fsGroup itself
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
containerSecurityContext:
  allowPrivilegeEscalation: false
  privileged: false
  readOnlyRootFilesystem: true
  runAsNonRoot: true
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}

# The chart sets each probe's path and scheme. These values are times in seconds, and counts.
startupProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 300} # Migrating a large database takes minutes
livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
readinessProbe: {periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3}
shutdown:
  drainSeconds: 5 # delay between the pod's removal from its Service and SIGTERM
  timeoutSeconds: 30 # how long requests in progress may take after SIGTERM
tmpSize: 8Gi # size limit of /tmp, where a gateway buffers up to 32 MiB per upload. The pod is evicted if it exceeds the limit; "" means no limit

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: [] # constraints without a labelSelector get the pods' selector
priorityClassName: ""
runtimeClassName: ""
podManagementPolicy: "" # Parallel lets a rollback replace a pod that cannot start. It cannot be changed later. If empty, `helm install` chooses Parallel, and `helm template` OrderedReady
updateStrategy: {} # for the StatefulSet, or for the Deployment if pods share an engine
extraArgs: [] # appended after `serve`
extraEnv: [] # for the server's container
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: [] # for the server's container
initContainers: []
sidecars: []
extraManifests: [] # additional objects; strings in them are rendered as templates

# Requires gateway mode and a shared metadata engine.
autoscaling:
  enabled: false
  minReplicas: 2
  maxReplicas: 5
  targetCPUUtilizationPercentage: 70 # 0 disables this target
  targetMemoryUtilizationPercentage: 0
  metrics: [] # additional metrics
  behavior: {}

podDisruptionBudget:
  enabled: false
  minAvailable: null # used instead of maxUnavailable; with a single pod, 1 prevents its node from being drained
  maxUnavailable: 1

metrics:
  enabled: true
  port: 9100 # a separate port for metrics and probes, which no Ingress exposes; 0 uses the S3 port
  existingSecret: "" # a Secret with the token that scrapers must send; if empty, only the separate port names buckets
  tokenKey: token
  serviceMonitor: # for the Prometheus operator; enable this or podMonitor, not both
    enabled: false
    interval: 30s
    scrapeTimeout: ""
    labels: {}
    namespace: "" # defaults to the release's namespace
    metricRelabelings: []
    tlsConfig: {insecureSkipVerify: true} # used if the server has TLS enabled
  podMonitor:
    enabled: false
    interval: 30s
    scrapeTimeout: ""
    labels: {}
    namespace: ""
    metricRelabelings: []
    tlsConfig: {insecureSkipVerify: true}
  prometheusRule: # alert rules
    enabled: false
    labels: {}
    namespace: ""
    extraGroups: []
    runbookUrl: "" # the page that explains the alerts, such as your copy of the manual's operate/alerts.html
  dashboard: # a ConfigMap that Grafana's sidecar discovers
    enabled: false
    labels: {grafana_dashboard: "1"}
    annotations: {}
    namespace: ""

# The `helm test` pods, which upload, download, presign and list objects.
tests:
  enabled: true
  bucket: helm-test # name prefix of the bucket that the test creates and removes
  resources: {}

# A Job that load-tests the release with the project's Locust scenarios (loadtests/). If enabled, it runs once on every
# install and upgrade.
loadtest:
  enabled: false
  image: {registry: "", repository: locustio/locust, tag: "2.49.0", digest: "", pullPolicy: IfNotPresent} # any image that has Locust
  scenarios: [Mixed] # Mixed, ReadHeavy, WriteHeavy, ListHeavy, Multipart, Presigned, MLShuffle, MLBatches, Checkpoint, Backup
  users: 16
  spawnRate: 16
  runTime: 1m
  host: "" # defaults to the release's Service
  bucket: locust # if it does not exist, it is created and removed afterwards
  extraArgs: [] # such as [--keys, "10000", --object-size, 64KiB]
  resources:
    requests: {cpu: 500m, memory: 256Mi}
  ttlSecondsAfterFinished: 86400
  annotations: {}

global: # values from a parent chart
  imageRegistry: ""
  imagePullSecrets: []
  storageClass: ""
