{{/* Rejects values that cannot work, with the reason, before anything is installed. */}}
{{- define "bleepstore.check" -}}
{{- include "bleepstore.checkMode" . -}}
{{- include (ternary "bleepstore.checkCluster" "bleepstore.checkReplicas" (eq .Values.mode "cluster")) . -}}
{{- if include "bleepstore.hasZones" . }}{{ include "bleepstore.checkZones" . }}{{ end -}}
{{- include "bleepstore.checkStorage" . -}}
{{- include "bleepstore.checkOrigins" . -}}
{{- include "bleepstore.checkBackup" . -}}
{{- include "bleepstore.checkAuditFile" . -}}
{{- include "bleepstore.checkAccess" . -}}
{{- include "bleepstore.checkIdentities" . -}}
{{- include "bleepstore.checkNetwork" . -}}
{{- include "bleepstore.checkMetrics" . -}}
{{- include "bleepstore.checkUpgrade" . -}}
{{- end -}}

{{- define "bleepstore.checkMode" -}}
{{- $engines := include "bleepstore.metadataEngines" . | fromJsonArray -}}
{{- $engine := .Values.metadata.engine -}}
{{- if and .Values.metadata.plugin.enabled (has $engine $engines) -}}
{{- fail (printf "metadata.plugin.enabled: %s is a built-in engine. Set metadata.engine to the name of the plug-in's engine" $engine) -}}
{{- end -}}
{{- if and (not .Values.metadata.plugin.enabled) (not (has $engine $engines)) -}}
{{- fail (printf "metadata.engine: unknown engine %s. The built-in engines are %s. If a plug-in in your own image provides the engine, set metadata.plugin.enabled" $engine (join ", " $engines)) -}}
{{- end -}}
{{- if and .Values.metadata.plugin.shared (not .Values.metadata.plugin.enabled) -}}
{{- fail (printf "metadata.plugin.shared applies only to plug-in engines, but %s is a built-in engine" $engine) -}}
{{- end -}}
{{- if and .Values.metadata.plugin.shared (eq .Values.mode "embedded") -}}
{{- fail "metadata.plugin.shared: pods that share metadata must also share object data, but embedded mode stores it on one pod's volume. Set mode: gateway" -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkReplicas" -}}
{{- if not (include "bleepstore.isShared" .) -}}
{{- $why := printf "the metadata engine %s cannot be shared between pods" .Values.metadata.engine -}}
{{- if has .Values.metadata.engine (include "bleepstore.sharedEngines" . | fromJsonArray) -}}
{{- $why = "embedded mode stores object data on one pod's volume" -}}
{{- else if eq .Values.metadata.engine "sqlite" -}}
{{- $why = "SQLite's write-ahead log works only between processes on one machine. Two pods would either have separate databases or corrupt a shared database on a network file system" -}}
{{- end -}}
{{- if gt (int (include "bleepstore.replicas" .)) 1 -}}
{{- fail (printf "replicas: %d is not possible, because %s. Set replicas: 1 (a single pod runs several worker processes). Multiple pods require mode: cluster, or mode: gateway and a shared metadata engine: postgres, raft, redis, dynamodb, or a plug-in engine (metadata.plugin)" (int (include "bleepstore.replicas" .)) $why) -}}
{{- end -}}
{{- if .Values.autoscaling.enabled -}}
{{- fail (printf "autoscaling.enabled: autoscaling is not possible, because %s. Multiple pods require mode: gateway and a shared metadata engine: postgres, raft, redis, dynamodb, or a plug-in engine (metadata.plugin)" $why) -}}
{{- end -}}
{{- end -}}
{{- with .Values.autoscaling -}}
{{- if and .enabled (gt (int .minReplicas) (int .maxReplicas)) -}}
{{- fail "autoscaling.minReplicas is greater than autoscaling.maxReplicas" -}}
{{- end -}}
{{- if and .enabled (not .targetCPUUtilizationPercentage) (not .targetMemoryUtilizationPercentage) (not .metrics) -}}
{{- fail "autoscaling.enabled: no scaling target is set. Set targetCPUUtilizationPercentage, targetMemoryUtilizationPercentage or metrics" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkStorage" -}}
{{- $backend := .Values.storage.backend -}}
{{- $local := include "bleepstore.localStorages" . | fromJsonArray -}}
{{- $remote := include "bleepstore.remoteStorages" . | fromJsonArray -}}
{{- if include "bleepstore.coldDirectory" . -}}
{{- include "bleepstore.checkColdDirectory" . -}}
{{- else if dig "storage" "tiered" "directory" "" .Values.config -}}
{{- fail "config.storage.tiered.directory: nothing would be copied there. Set storage.tiered: true" -}}
{{- else if or (eq $backend "tiered") (and .Values.storage.tiered (ne .Values.mode "cluster") (or (ne .Values.mode "gateway") (ne .Values.metadata.engine "sqlite"))) -}}
{{- fail "storage.tiered: true selects the tiered backend. It needs mode: gateway with metadata.engine: sqlite, or mode: cluster. Set storage.backend to the cold tier's service. For a directory instead, set config.storage.tiered.directory" -}}
{{- end -}}
{{- if and (ne .Values.mode "cluster") (has $backend (include "bleepstore.clusterStorages" . | fromJsonArray)) -}}
{{- fail (printf "storage.backend: %s needs several volumes. To use it, set mode: cluster" $backend) -}}
{{- end -}}
{{- if and (eq .Values.mode "embedded") (not (has $backend $local)) -}}
{{- fail (printf "storage.backend: embedded mode supports only backends inside the pod (%s). To use %s, set mode: gateway" (join ", " $local) $backend) -}}
{{- end -}}
{{- if and (eq .Values.mode "gateway") (not (has $backend $remote)) -}}
{{- fail (printf "storage.backend: gateway mode supports only storage services (%s). To use %s, set mode: embedded" (join ", " $remote) $backend) -}}
{{- end -}}
{{- if and (has $backend (list "aws" "gcp")) (not (index .Values.storage $backend).bucket) -}}
{{- fail (printf "storage.%s.bucket is missing. Set it to an existing bucket that will hold the object data" $backend) -}}
{{- end -}}
{{- with .Values.storage.azure -}}
{{- if eq $backend "azure" -}}
{{- if not .container }}{{ fail "storage.azure.container is missing. Set it to an existing container that will hold the object data" }}{{ end -}}
{{- if eq .useManagedIdentity (ne .existingSecret "") }}{{ fail "storage.azure: set exactly one of existingSecret (a Secret with a connection string) and useManagedIdentity" }}{{ end -}}
{{- if and .useManagedIdentity (not .account) (not .endpointUrl) }}{{ fail "storage.azure.account is missing. A managed identity does not specify which storage account to use" }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if include "bleepstore.hasClaim" . -}}
{{- range .Values.persistence.accessModes -}}
{{- if has . (list "ReadWriteMany" "ReadOnlyMany") -}}
{{- fail (printf "persistence.accessModes: %s implies a network file system, on which SQLite can lose data. Use ReadWriteOnce or ReadWriteOncePod" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkColdDirectory" -}}
{{- $path := include "bleepstore.coldDirectory" . -}}
{{- if or (eq .Values.mode "gateway") (not (has .Values.storage.backend (list "local" "erasure"))) (and (eq .Values.mode "embedded") (ne .Values.metadata.engine "sqlite")) -}}
{{- fail "config.storage.tiered.directory: a directory as the cold tier needs mode: embedded or cluster, with the default storage.backend and metadata.engine" -}}
{{- end -}}
{{- $isMounted := false -}}
{{- range .Values.extraVolumeMounts -}}
{{- if and (not .readOnly) (eq (clean .mountPath) (clean $path)) }}{{ $isMounted = true }}{{ end -}}
{{- end -}}
{{- if not $isMounted -}}
{{- fail (printf "config.storage.tiered.directory: no writable volume is mounted at %s. Add one to extraVolumes and extraVolumeMounts" $path) -}}
{{- end -}}
{{- end -}}

{{/* The server would start without its audit file, and lose every record. */}}
{{- define "bleepstore.checkAuditFile" -}}
{{- $file := toString (default "" (.Values.config.observability).audit_file) -}}
{{- if and $file (not (contains "${" $file)) (.Values.containerSecurityContext).readOnlyRootFilesystem -}}
{{- $isWritable := hasPrefix "/dev/" $file | or (hasPrefix "/proc/" $file) -}}
{{- range (include "bleepstore.container" . | fromYamlArray | first).volumeMounts -}}
{{- if and (not .readOnly) (hasPrefix (printf "%s/" (clean .mountPath)) (printf "%s/" (clean $file))) }}{{ $isWritable = true }}{{ end -}}
{{- end -}}
{{- if not $isWritable -}}
{{- fail (printf "config.observability.audit_file: the pod cannot write to %s. Use /data/audit.log, /dev/stdout, or a path in extraVolumeMounts" $file) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkAccess" -}}
{{- if and .Values.auth.existingSecret .Values.auth.secretKey -}}
{{- fail "auth.secretKey and auth.existingSecret are both set. Remove one of them" -}}
{{- end -}}
{{- $keys := list .Values.auth.accessKey -}}{{- if .Values.auth.existingSecret -}}{{- $keys = list -}}{{- end -}}
{{- $names := list "root" -}}
{{- range .Values.users -}}
{{- $name := default .accessKey .name -}}
{{- if has .accessKey $keys }}{{ fail (printf "users: the access key %s is used more than once (counting the root user's key)" .accessKey) }}{{ end -}}
{{- if has $name $names }}{{ fail (printf "users: the name %s is used more than once (the root user is called root)" $name) }}{{ end -}}
{{- $keys = append $keys .accessKey -}}{{- $names = append $names $name -}}
{{- end -}}
{{- $buckets := list -}}
{{- range .Values.buckets -}}
{{- if has .name $buckets }}{{ fail (printf "buckets: %s is listed more than once" .name) }}{{ end -}}
{{- $buckets = append $buckets .name -}}
{{- end -}}
{{- range $at, $user := .Values.users -}}
{{- if eq (empty $user.secretKey) (empty $user.existingSecret) -}}
{{- fail (printf "users[%d]: set either secretKey or existingSecret (with existingSecretKey), but not both" $at) -}}
{{- end -}}
{{- if and $user.existingSecret (not $user.existingSecretKey) -}}
{{- fail (printf "users[%d].existingSecretKey is missing. Set it to the entry in the Secret %s that holds the secret key" $at $user.existingSecret) -}}
{{- end -}}
{{- end -}}
{{- range $at, $bucket := .Values.buckets -}}
{{- if $bucket.purge -}}
{{- fail (printf "buckets[%d].purge: the chart never deletes data. Use an S3 client to empty the bucket %s" $at $bucket.name) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.auth.formerIdentityKeyKey (not .Values.auth.identitySecret) -}}
{{- fail "auth.formerIdentityKeyKey: auth.identitySecret is missing. Set it to the Secret that contains this key" -}}
{{- end -}}
{{- end -}}

{{/* Checks policies, users with a policy and service accounts. The server would reject them too, but only after installation. */}}
{{- define "bleepstore.checkIdentities" -}}
{{- $names := list -}}
{{- range .Values.policies -}}
{{- if has .name $names }}{{ fail (printf "policies: %s is listed more than once" .name) }}{{ end -}}
{{- $names = append $names .name -}}
{{- end -}}
{{- $keys := list -}}{{- $ownUsers := list -}}
{{- if not .Values.auth.existingSecret }}{{ $keys = append $keys .Values.auth.accessKey }}{{ end -}}
{{- range $at, $user := .Values.users -}}
{{- $keys = append $keys $user.accessKey -}}
{{- $name := default $user.accessKey $user.name -}}
{{- if $user.policy -}}
{{- include "bleepstore.checkKey" (list (printf "users[%d]" $at) $user) -}}
{{- if not (regexMatch "^[A-Za-z0-9_+=,.@-]{1,128}$" $name) -}}
{{- fail (printf "users[%d].name: %s is not a valid name for a user with a policy. Use up to 128 letters, digits and characters from _+=,.@-" $at $name) -}}
{{- end -}}
{{- else -}}
{{- $ownUsers = concat $ownUsers (list $name $user.accessKey) -}}
{{- end -}}
{{- end -}}
{{- range $at, $account := .Values.svcaccts -}}
{{- $place := printf "svcaccts[%d]" $at -}}
{{- if has $account.accessKey $keys }}{{ fail (printf "%s: the access key %s is used more than once (counting the root user's key)" $place $account.accessKey) }}{{ end -}}
{{- $keys = append $keys $account.accessKey -}}
{{- if eq (empty $account.secretKey) (empty $account.existingSecret) -}}
{{- fail (printf "%s: set either secretKey or existingSecret (with existingSecretKey), but not both" $place) -}}
{{- end -}}
{{- if and $account.existingSecret (not $account.existingSecretKey) -}}
{{- fail (printf "%s.existingSecretKey is missing. Set it to the entry in the Secret %s that holds the secret key" $place $account.existingSecret) -}}
{{- end -}}
{{- include "bleepstore.checkKey" (list $place $account) -}}
{{- if has $account.user $ownUsers -}}
{{- fail (printf "%s.user: %s has no policy, and a user without a policy can have only one key pair. Give %s a policy, such as readwrite" $place $account.user $account.user) -}}
{{- end -}}
{{- end -}}
{{- if include "bleepstore.hasAdmin" . -}}
{{- $port := int (include "bleepstore.adminPort" .) -}}
{{- $taken := list 9000 (int .Values.metrics.port) -}}
{{- if .Values.console.enabled }}{{ $taken = append $taken (int .Values.console.port) }}{{ end -}}
{{- if (.Values.website).enabled }}{{ $taken = append $taken (int .Values.website.port) }}{{ end -}}
{{- if has $port $taken -}}
{{- fail (printf "admin.port: %d is already used for S3, the console, websites or metrics. Choose another port" $port) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes (list place entry). Checks the minimum length of keys that the server stores. */}}
{{- define "bleepstore.checkKey" -}}
{{- $place := index . 0 -}}{{- $entry := index . 1 -}}
{{- if lt (len $entry.accessKey) 3 }}{{ fail (printf "%s.accessKey: %s is too short. It must have at least 3 characters" $place $entry.accessKey) }}{{ end -}}
{{- if contains "=" $entry.accessKey }}{{ fail (printf "%s.accessKey: %s must not contain =" $place $entry.accessKey) }}{{ end -}}
{{- if and $entry.secretKey (lt (len $entry.secretKey) 8) }}{{ fail (printf "%s.secretKey is too short. It must have at least 8 characters" $place) }}{{ end -}}
{{- end -}}

{{- define "bleepstore.checkClientCa" -}}
{{- if not .Values.tls.enabled }}{{ fail "tls.clientCaSecret: client certificates need tls.enabled" }}{{ end -}}
{{- range $name := list "tests" "identitiesJob" "loadtest" -}}
{{- if and (index $.Values $name).enabled (not $.Values.tls.clientCertSecret) -}}
{{- fail (printf "tls.clientCaSecret: the server would refuse the chart's own pods. Set tls.clientCertSecret, or %s.enabled=false" $name) -}}
{{- end -}}
{{- end -}}
{{- range $name, $monitor := pick .Values.metrics "serviceMonitor" "podMonitor" -}}
{{- if and $monitor.enabled (not (or (include "bleepstore.hasMetricsPort" $) ($monitor.tlsConfig).cert ($monitor.tlsConfig).certFile)) -}}
{{- fail (printf "tls.clientCaSecret: the S3 port would refuse Prometheus. Set metrics.port, or metrics.%s.tlsConfig.cert" $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkNetwork" -}}
{{- if .Values.tls.clientCaSecret }}{{ include "bleepstore.checkClientCa" . }}{{ end -}}
{{- if and .Values.tls.enabled (not (include "bleepstore.tlsSecret" .)) -}}
{{- fail "tls.enabled: no certificate is configured. Set tls.existingSecret or certificate.enabled" -}}
{{- end -}}
{{- if .Values.certificate.enabled -}}
{{- if not .Values.certificate.issuerRef.name }}{{ fail "certificate.issuerRef.name is missing. Set it to the name of a cert-manager issuer" }}{{ end -}}
{{- if and (not .Values.domain) (not .Values.certificate.dnsNames) (not .Values.certificate.clusterNames) -}}
{{- fail "certificate: the certificate would have no DNS names. Set domain, certificate.dnsNames or certificate.clusterNames" -}}
{{- end -}}
{{- end -}}
{{- if .Values.ingress.enabled -}}
{{- if not (or .Values.ingress.hosts .Values.domain) }}{{ fail "ingress.enabled: no host is configured. Set domain or ingress.hosts" }}{{ end -}}
{{- if and .Values.ingress.tls (not (include "bleepstore.ingressTlsSecret" .)) }}{{ fail "ingress.tls: no certificate is configured. Set ingress.tlsSecret or certificate.enabled" }}{{ end -}}
{{- end -}}
{{- if .Values.httpRoute.enabled -}}
{{- if not .Values.httpRoute.parentRefs }}{{ fail "httpRoute.parentRefs is missing. Set it to the Gateway that the route attaches to" }}{{ end -}}
{{- if not (or .Values.httpRoute.hosts .Values.domain) }}{{ fail "httpRoute.enabled: no host is configured. Set domain or httpRoute.hosts" }}{{ end -}}
{{- end -}}
{{- with .Values.console -}}
{{- if and .hosts (not .enabled) }}{{ fail "console.hosts: console.enabled is false, so nothing would serve these hosts" }}{{ end -}}
{{- if and .enabled (has (int .port) (list 9000 (int $.Values.metrics.port) (int $.Values.service.port))) -}}
{{- fail (printf "console.port: %d is already used for S3, the S3 Service or metrics. Choose another port" (int .port)) -}}
{{- end -}}
{{- end -}}
{{- if (.Values.grpc).enabled -}}
{{- if not .Values.tls.enabled }}{{ fail "grpc.enabled: gRPC calls carry the secret key, so tls.enabled is needed as well" }}{{ end -}}
{{- if not .Values.grpc.port }}{{ fail "grpc.port: is needed as well, such as 9003" }}{{ end -}}
{{- $taken := list 9000 (int .Values.metrics.port) (int .Values.service.port) -}}
{{- if .Values.console.enabled }}{{ $taken = append $taken (int .Values.console.port) }}{{ end -}}
{{- if (.Values.website).enabled }}{{ $taken = append $taken (int .Values.website.port) }}{{ end -}}
{{- if include "bleepstore.hasAdmin" . }}{{ $taken = append $taken (int (include "bleepstore.adminPort" .)) }}{{ end -}}
{{- if has (int .Values.grpc.port) $taken -}}
{{- fail (printf "grpc.port: %d is already used by another listener. Choose another port" (int .Values.grpc.port)) -}}
{{- end -}}
{{- end -}}
{{- with .Values.website -}}
{{- if and (or .domain .hosts) (not .enabled) }}{{ fail "website.domain, website.hosts: website.enabled is false, so nothing would serve these hosts" }}{{ end -}}
{{- $taken := list 9000 (int $.Values.metrics.port) (int $.Values.service.port) -}}
{{- if $.Values.console.enabled }}{{ $taken = append $taken (int $.Values.console.port) }}{{ end -}}
{{- if and .enabled (has (int .port) $taken) -}}
{{- fail (printf "website.port: %d is already used for S3, the S3 Service, the console or metrics. Choose another port" (int .port)) -}}
{{- end -}}
{{- range $website := include "bleepstore.namesIn" .domain | fromJsonArray -}}
{{- range include "bleepstore.domains" $ | fromJsonArray -}}
{{- if hasSuffix (printf ".%s" $website) (printf ".%s" .) -}}
{{- fail (printf "website.domain: the S3 domain %s must not be equal to or below the website domain %s. Choose another website domain, such as web.%s" . $website $website) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $provider := dig "auth" "openid_config_url" "" .Values.config -}}
{{- if and $provider .Values.networkPolicy.enabled (not (include "bleepstore.usesServices" .)) (not .Values.networkPolicy.egress) -}}
{{- fail (printf "config.auth.openid_config_url: networkPolicy prevents the server from reaching %s. Allow this address and DNS in networkPolicy.egress" $provider) -}}
{{- end -}}
{{- if and .Values.networkPolicy.enabled (not (include "bleepstore.usesServices" .)) (not .Values.networkPolicy.egress) -}}
{{- if dig "queue" "enabled" false .Values.config -}}
{{- fail "config.queue: networkPolicy prevents the server from reaching the broker. Allow its address and DNS in networkPolicy.egress" -}}
{{- end -}}
{{- if dig "notifications" "targets" "" .Values.config -}}
{{- fail "config.notifications.targets: networkPolicy prevents the server from reaching the targets. Allow their addresses and DNS in networkPolicy.egress" -}}
{{- end -}}
{{- end -}}
{{- $budget := .Values.podDisruptionBudget -}}
{{- if and $budget.enabled (kindIs "invalid" $budget.minAvailable) (kindIs "invalid" $budget.maxUnavailable) -}}
{{- fail "podDisruptionBudget: neither minAvailable nor maxUnavailable is set" -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkMetrics" -}}
{{- with .Values.metrics -}}
{{- if and .serviceMonitor.enabled .podMonitor.enabled -}}
{{- fail "metrics.serviceMonitor and metrics.podMonitor are both enabled, so every metric would be counted twice. Enable only one of them" -}}
{{- end -}}
{{- if and (not .enabled) (or .serviceMonitor.enabled .podMonitor.enabled .prometheusRule.enabled .dashboard.enabled) -}}
{{- fail "metrics.enabled is false, but metrics.serviceMonitor, metrics.podMonitor, metrics.prometheusRule and metrics.dashboard require it" -}}
{{- end -}}
{{- if and .port (eq (int .port) 9000) -}}
{{- fail "metrics.port: 9000 is the S3 port. Choose another port, or set 0 to serve metrics on the S3 port" -}}
{{- end -}}
{{- end -}}
{{- end -}}
