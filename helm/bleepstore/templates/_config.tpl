{{/* bleepstore.yaml: the settings in `config`, overridden by those that other values determine. It contains no secrets. */}}
{{- define "bleepstore.config" -}}
{{- $server := dict
  "port" 9000
  "shutdown_timeout_s" (int .Values.shutdown.timeoutSeconds)
  "domain" (include "bleepstore.domains" . | fromJsonArray | join ",")
  "default_buckets" (include "bleepstore.defaultBuckets" . | fromJsonArray) -}}
{{- if .Values.tls.enabled -}}
{{- $_ := set $server "tls" (dict "cert_file" "/etc/bleepstore/tls/tls.crt" "key_file" "/etc/bleepstore/tls/tls.key") -}}
{{- if .Values.tls.clientCaSecret }}{{ $_ := set $server.tls "client_ca_file" "/etc/bleepstore/client-ca/ca.crt" }}{{ end -}}
{{- end -}}
{{- if include "bleepstore.mountsState" . -}}
{{- if (.Values.config.server).state_file -}}
{{- fail "config.server.state_file: the chart writes its own state file. Move the entries to `state`, or set identitiesJob.enabled" -}}
{{- end -}}
{{- $_ := set $server "state_file" "/etc/bleepstore/identities/identities.json" -}}
{{- end -}}
{{- if .Values.console.enabled -}}
{{- $_ := set $server "console_bind" (printf "%s:%d" (include "bleepstore.bindHost" .) (int .Values.console.port)) -}}
{{- end -}}
{{- if (.Values.website).enabled -}}
{{- $_ := set $server "website_bind" (printf "%s:%d" (include "bleepstore.bindHost" .) (int (.Values.website).port)) -}}
{{- $_ := set $server "website_domain" (include "bleepstore.namesIn" (.Values.website).domain | fromJsonArray | join ",") -}}
{{- end -}}
{{- if (.Values.grpc).enabled -}}
{{- $_ := set $server "grpc_bind" (printf "%s:%d" (include "bleepstore.bindHost" .) (int .Values.grpc.port)) -}}
{{- end -}}
{{- $auth := dict
  "access_key_file" "/etc/bleepstore/auth/access-key"
  "secret_key_file" "/etc/bleepstore/auth/secret-key"
  "users" (include "bleepstore.configUsers" . | fromJsonArray) -}}
{{- if include "bleepstore.adminSecret" . -}}
{{- $_ := set $auth "admin_token_file" "/etc/bleepstore/auth/admin-token" -}}
{{- end -}}
{{- if .Values.auth.identitySecret -}}
{{- $_ := set $auth "identity_key_file" "/etc/bleepstore/auth/identity-key" -}}
{{- if .Values.auth.formerIdentityKeyKey -}}
{{- $_ := set $auth "former_identity_key_file" "/etc/bleepstore/auth/former-identity-key" -}}
{{- end -}}
{{- end -}}
{{- $storage := dict "backend" (include "bleepstore.backend" .) -}}
{{- if include "bleepstore.coldDirectory" . -}}
{{- $storage = dict "backend" "tiered" "tiered" (dict "cold" "directory") -}}
{{- else if or (eq .Values.mode "gateway") .Values.storage.tiered -}}
{{- $_ := set $storage .Values.storage.backend (include "bleepstore.remoteStorage" . | fromJson) -}}
{{- if .Values.storage.tiered -}}
{{- $storage = merge (dict "backend" "tiered" "tiered" (dict "cold" .Values.storage.backend)) $storage -}}
{{- end -}}
{{- end -}}
{{- with (include "bleepstore.origins" . | fromJson).settings -}}
{{- $_ := set $storage "origins" . -}}
{{- end -}}
{{- $observability := dict "health_check" true "metrics" .Values.metrics.enabled -}}
{{- if include "bleepstore.hasMetricsPort" . -}}
{{- $_ := set $observability "metrics_bind" (printf "%s:%d" (include "bleepstore.bindHost" .) (int .Values.metrics.port)) -}}
{{- end -}}
{{- if .Values.metrics.existingSecret -}}
{{- $_ := set $observability "metrics_token_file" "/etc/bleepstore/auth/metrics-token" -}}
{{- end -}}
{{- $encryption := dict -}}
{{- if (.Values.encryption).existingSecret -}}
{{- $_ := set $encryption "keys_file" "/etc/bleepstore/auth/master-keys" -}}
{{- end -}}
{{- $own := dict
  "server" $server
  "auth" $auth
  "metadata" (dict "engine" (include "bleepstore.engine" .))
  "storage" $storage
  "encryption" $encryption
  "observability" $observability -}}
{{- if include "bleepstore.isCluster" . -}}
{{- $_ := set $own "cluster" (include "bleepstore.clusterSettings" . | fromJson) -}}
{{- end -}}
{{- with (include "bleepstore.backup" . | fromJson).settings -}}
{{- $_ := set $own "backup" . -}}
{{- end -}}
{{- toYaml (mergeOverwrite (include "bleepstore.defaults" . | fromJson) (deepCopy .Values.config) $own) -}}
{{- end -}}

{{/* JSON: defaults for `config`. By its own defaults, the server would let one Select query fill a small container. */}}
{{- define "bleepstore.defaults" -}}
{{- $limit := include "bleepstore.bytes" (default 0 ((.Values.resources).limits).memory) | int64 -}}
{{- $isSmall := and (gt $limit 0) (lt $limit (include "bleepstore.bytes" "4Gi" | int64)) -}}
{{- $defaults := ternary (dict "select" (dict "memory_bytes" "512MiB" "queries_max" 1)) (dict) $isSmall -}}
{{- if and (include "bleepstore.isCluster" .) .Values.storage.tiered -}}
{{- /* This fits with any code. It ignores `replicas`, so that adding a pod restarts no other. */ -}}
{{- $hotMiB := div (mul 70 (include "bleepstore.bytes" .Values.persistence.size)) (mul 100 1024 1024) -}}
{{- $_ := set $defaults "storage" (dict "tiered" (dict "hot" (dict "max_bytes" (printf "%dMiB" $hotMiB)))) -}}
{{- end -}}
{{- toJson $defaults -}}
{{- end -}}

{{/* An IPv6 address needs brackets when a port follows it. */}}
{{- define "bleepstore.bindHost" -}}
{{- ternary (printf "[%s]" .Values.service.listenAddress) .Values.service.listenAddress (contains ":" .Values.service.listenAddress) -}}
{{- end -}}

{{- define "bleepstore.hasMetricsPort" -}}
{{- if and .Values.metrics.enabled (gt (int .Values.metrics.port) 0) -}}true{{- end -}}
{{- end -}}

{{/* JSON: "NAME:versioned:public" for each entry of `buckets`. */}}
{{- define "bleepstore.defaultBuckets" -}}
{{- $all := list -}}
{{- range .Values.buckets -}}
{{- $words := list .name -}}
{{- if .versioning -}}{{- $words = append $words "versioned" -}}{{- end -}}
{{- if .objectlocking -}}{{- $words = append $words "locked" -}}{{- end -}}
{{- if and .policy (ne .policy "none") -}}{{- $words = append $words .policy -}}{{- end -}}
{{- $all = append $all (join ":" $words) -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* JSON: auth.users, each with the file that holds its secret key. */}}
{{- define "bleepstore.configUsers" -}}
{{- $all := list -}}
{{- range include "bleepstore.ownUsers" . | fromJsonArray -}}
{{- $all = append $all (dict
  "name" (default .user.accessKey .user.name)
  "access_key" .user.accessKey
  "secret_key_file" (printf "/etc/bleepstore/auth/users/%d" (int .at))) -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* Takes the values of a storage service. JSON: its settings, without secrets and unset values. */}}
{{- define "bleepstore.serviceSection" -}}
{{- $section := dict -}}
{{- range $name, $value := . -}}
{{- if and $value (ne $name "existingSecret") (not (hasSuffix "Key" $name)) -}}
{{- $_ := set $section (snakecase $name) $value -}}
{{- end -}}
{{- end -}}
{{- toJson $section -}}
{{- end -}}

{{/* JSON: the selected storage service's section. */}}
{{- define "bleepstore.remoteStorage" -}}
{{- $section := include "bleepstore.serviceSection" (index .Values.storage .Values.storage.backend) | fromJson -}}
{{- if and (eq .Values.storage.backend "gcp") .Values.storage.gcp.existingSecret -}}
{{- $_ := set $section "credentials_file" "/etc/bleepstore/gcp/credentials.json" -}}
{{- end -}}
{{- toJson $section -}}
{{- end -}}

{{/* The server's environment: the locations of its files, and the settings that it does not read from a file. */}}
{{- define "bleepstore.environment" -}}
- name: BLEEPSTORE_CONFIG
  value: /etc/bleepstore/config/bleepstore.yaml
- name: BLEEPSTORE_DATA_DIR
  value: /data
{{- if and (include "bleepstore.hasClaim" .) .Values.persistence.existingClaim }}
{{- /* If the claim was MinIO's, the server takes it over. */}}
- name: CHART_EXISTING_CLAIM_DIR
  value: /data
{{- end }}
{{- if not .Values.auth.identitySecret }}
{{- /* This sets auth.spare_identity_key_file, under a name that an older image ignores. */}}
- name: CHART_SPARE_IDENTITY_KEY_FILE
  value: {{ ternary "/data" "/etc/bleepstore/auth" (empty (include "bleepstore.spareSecret" .)) }}/spare-identity-key
{{- end }}
- name: BLEEPSTORE_SERVER_HOST
  value: {{ .Values.service.listenAddress | quote }}
- name: BLEEPSTORE_SERVER_CONSOLE_BIND
  value: {{ ternary (printf "%s:%d" (include "bleepstore.bindHost" .) (int .Values.console.port)) "" .Values.console.enabled | quote }}
{{- /* "auto" lets `bleepstore admin` work inside the pod. */}}
- name: BLEEPSTORE_SERVER_ADMIN_BIND
  value: {{ ternary (printf "%s:%s" (include "bleepstore.bindHost" .) (include "bleepstore.adminPort" .)) "auto" (ne (include "bleepstore.hasAdmin" .) "") | quote }}
{{- if include "bleepstore.isCluster" . }}
- name: BLEEPSTORE_CLUSTER_NODE_ID
  valueFrom:
    fieldRef: {fieldPath: metadata.name}
- name: BLEEPSTORE_CLUSTER_ADVERTISE_ADDR
  value: {{ include "bleepstore.nodeAddress" (list . "$(BLEEPSTORE_CLUSTER_NODE_ID)") | quote }}
{{- /* This sets cluster.auto_join, under a name that an older image ignores. */}}
- name: CHART_AUTO_JOIN
  value: "true"
{{- end }}
{{- if include "bleepstore.hasZones" . }}
{{ include "bleepstore.zoneVariable" . }}
{{- end }}
{{- if eq .Values.storage.backend "aws" }}
{{- with .Values.storage.aws }}
{{- if .existingSecret }}
- name: BLEEPSTORE_STORAGE_AWS_ACCESS_KEY_ID
  valueFrom:
    secretKeyRef: {name: {{ .existingSecret | quote }}, key: {{ .accessKeyIdKey | quote }}}
- name: BLEEPSTORE_STORAGE_AWS_SECRET_ACCESS_KEY
  valueFrom:
    secretKeyRef: {name: {{ .existingSecret | quote }}, key: {{ .secretAccessKeyKey | quote }}}
{{- end }}
{{- end }}
{{- end }}
{{- if eq .Values.storage.backend "azure" }}
{{- with .Values.storage.azure }}
{{- if .existingSecret }}
- name: BLEEPSTORE_STORAGE_AZURE_CONNECTION_STRING
  valueFrom:
    secretKeyRef: {name: {{ .existingSecret | quote }}, key: {{ .connectionStringKey | quote }}}
{{- end }}
{{- end }}
{{- end }}
{{- include "bleepstore.originEntries" (list . "env" 0) }}
{{- include "bleepstore.backupEntries" (list . "env" 0) }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end -}}
