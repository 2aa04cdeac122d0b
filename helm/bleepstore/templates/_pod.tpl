{{/* The pod template of both the StatefulSet and the Deployment. */}}
{{- define "bleepstore.pod" -}}
{{- /* Azure workload identity applies only to pods with this label. podLabels can override it. */}}
{{- $isManaged := and (eq .Values.storage.backend "azure") .Values.storage.azure.useManagedIdentity }}
{{- range compact (values (default (dict) .Values.origins)) }}{{ if (.azure).useManagedIdentity }}{{ $isManaged = true }}{{ end }}{{ end }}
{{- $identity := ternary (dict "azure.workload.identity/use" "true") (dict) $isManaged }}
metadata:
  labels:
    {{- include "bleepstore.labels" (list . "server" (merge (deepCopy .Values.podLabels) $identity)) | nindent 4 }}
  annotations:
    checksum/config: {{ include "bleepstore.restartingConfig" . | sha256sum }}
    {{- /* The checksum is truncated so that it cannot be used to find a secret by brute force. */}}
    checksum/secrets: {{ list .Values.auth (include "bleepstore.ownUsers" .) | toJson | sha256sum | trunc 8 | quote }}
    {{- if and (include "bleepstore.mountsState" .) (not (include "bleepstore.usesJob" .)) }}
    checksum/state: {{ include "bleepstore.stateChecksum" . | quote }}
    {{- end }}
    {{- with merge (deepCopy .Values.podAnnotations) (deepCopy .Values.commonAnnotations) }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- with include "bleepstore.pullSecrets" . }}
  {{- . | nindent 2 }}
  {{- end }}
  serviceAccountName: {{ include "bleepstore.serviceAccount" . }}
  automountServiceAccountToken: {{ .Values.serviceAccount.automountToken }}
  enableServiceLinks: false
  {{- /* The S3 server and the shipper share timeoutSeconds. rqlited stops after them, and gets ten seconds to hand over its leadership. */}}
  terminationGracePeriodSeconds: {{ add (int .Values.shutdown.drainSeconds) (int .Values.shutdown.timeoutSeconds) (ternary 5 20 (empty (include "bleepstore.runsRqlite" .))) }}
  {{- with include "bleepstore.securityContext" .Values.podSecurityContext }}
  securityContext:
    {{- . | nindent 4 }}
  {{- end }}
  {{- include "bleepstore.placement" . | nindent 2 }}
  {{- $initContainers := default (list) .Values.initContainers }}
  {{- if include "bleepstore.hasZones" . }}
  {{- $initContainers = concat (include "bleepstore.zoneCheck" . | fromYamlArray) $initContainers }}
  {{- end }}
  {{- with concat $initContainers (include "bleepstore.conversion" . | fromYamlArray) }}
  initContainers:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    {{- include "bleepstore.container" . | nindent 4 }}
    {{- with .Values.sidecars }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
    {{- include "bleepstore.volumes" . | nindent 4 }}
{{- end -}}

{{/* Omits fields that are set to null or "". Helm 4 ignores a null in a parent chart's values, so "" is accepted too. */}}
{{- define "bleepstore.securityContext" -}}
{{- $kept := dict -}}
{{- range $name, $value := . -}}
{{- if not (or (kindIs "invalid" $value) (eq "" (toString $value))) -}}{{- $_ := set $kept $name $value -}}{{- end -}}
{{- end -}}
{{- with $kept -}}{{- toYaml . -}}{{- end -}}
{{- end -}}

{{- define "bleepstore.placement" -}}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with include "bleepstore.affinity" . | fromJson }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with include "bleepstore.spreadConstraints" . | fromJsonArray }}
topologySpreadConstraints:
  {{- range . }}
  - {{- toYaml (merge (deepCopy .) (dict "labelSelector" (dict "matchLabels" (include "bleepstore.selector" (list $ "server") | fromYaml)))) | nindent 4 }}
  {{- end }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- with .Values.runtimeClassName }}
runtimeClassName: {{ . | quote }}
{{- end }}
{{- end -}}

{{- define "bleepstore.container" -}}
- name: bleepstore
  image: {{ include "bleepstore.image" . | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  args:
    - serve
    {{- with .Values.extraArgs }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  env:
    {{- include "bleepstore.environment" . | nindent 4 }}
    {{- include "bleepstore.clientCert" (list . "env" 4) }}
  {{- with .Values.extraEnvFrom }}
  envFrom:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  ports:
    - {name: s3, containerPort: 9000, protocol: TCP}
    {{- if .Values.console.enabled }}
    - {name: console, containerPort: {{ int .Values.console.port }}, protocol: TCP}
    {{- end }}
    {{- if (.Values.grpc).enabled }}
    - {name: grpc, containerPort: {{ int .Values.grpc.port }}, protocol: TCP}
    {{- end }}
    {{- if (.Values.website).enabled }}
    - {name: website, containerPort: {{ int (.Values.website).port }}, protocol: TCP}
    {{- end }}
    {{- if include "bleepstore.hasAdmin" . }}
    - {name: admin, containerPort: {{ include "bleepstore.adminPort" . }}, protocol: TCP}
    {{- end }}
    {{- if include "bleepstore.hasMetricsPort" . }}
    - {name: metrics, containerPort: {{ int .Values.metrics.port }}, protocol: TCP}
    {{- end }}
    {{- range $name, $port := include "bleepstore.nodePorts" . | fromJson }}
    - {name: {{ $name }}, containerPort: {{ $port }}, protocol: TCP}
    {{- end }}
  startupProbe:
    {{- include "bleepstore.probe" (list . .Values.startupProbe "/healthz") | nindent 4 }}
  livenessProbe:
    {{- include "bleepstore.probe" (list . .Values.livenessProbe "/healthz") | nindent 4 }}
  readinessProbe:
    {{- include "bleepstore.probe" (list . .Values.readinessProbe "/readyz") | nindent 4 }}
  {{- with int .Values.shutdown.drainSeconds }}
  lifecycle:
    preStop:
      {{- /* The server accepts connections until SIGTERM. The wait gives every proxy time to learn that this pod is terminating. */}}
      {{- if semverCompare ">=1.30.0-0" $.Capabilities.KubeVersion.Version }}
      sleep: {seconds: {{ . }}}
      {{- else }}
      exec: {command: [python, -c, "import time; time.sleep({{ . }})"]}
      {{- end }}
  {{- end }}
  {{- with .Values.resources }}
  resources:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with include "bleepstore.securityContext" .Values.containerSecurityContext }}
  securityContext:
    {{- . | nindent 4 }}
  {{- end }}
  volumeMounts:
    - {name: config, mountPath: /etc/bleepstore/config, readOnly: true}
    - {name: auth, mountPath: /etc/bleepstore/auth, readOnly: true}
    - {name: data, mountPath: /data{{ with .Values.persistence.subPath }}, subPath: {{ . | quote }}{{ end }}}
    - {name: tmp, mountPath: /tmp}
    {{- if include "bleepstore.mountsState" . }}
    - {name: identities, mountPath: /etc/bleepstore/identities, readOnly: true}
    {{- end }}
    {{- if .Values.tls.enabled }}
    {{- /* With a subPath, a renewed certificate would never arrive. */}}
    - {name: tls, mountPath: /etc/bleepstore/tls, readOnly: true}
    {{- end }}
    {{- if .Values.tls.clientCaSecret }}
    - {name: client-ca, mountPath: /etc/bleepstore/client-ca, readOnly: true}
    {{- end }}
    {{- include "bleepstore.clientCert" (list . "volumeMounts" 4) }}
    {{- if include "bleepstore.gcpSecret" . }}
    - {name: gcp, mountPath: /etc/bleepstore/gcp, readOnly: true}
    {{- end }}
    {{- include "bleepstore.originEntries" (list . "volumeMounts" 4) }}
    {{- include "bleepstore.backupEntries" (list . "volumeMounts" 4) }}
    {{- with .Values.extraVolumeMounts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end -}}

{{/* Takes (list $ times path). The metrics port responds even when the S3 port is saturated with clients. */}}
{{- define "bleepstore.probe" -}}
{{- $root := index . 0 -}}
{{- $get := dict "path" (index . 2) "port" (include "bleepstore.metricsPort" $root) "scheme" (include "bleepstore.scheme" $root | upper) -}}
{{- $probe := dict "httpGet" $get -}}
{{- if and $root.Values.tls.clientCaSecret (not (include "bleepstore.hasMetricsPort" $root)) -}}
{{- /* The S3 port would refuse the kubelet, which has no client certificate. */ -}}
{{- $probe = dict "exec" (dict "command" (compact (list "bleepstore" "healthcheck" (ternary "--live" "" (eq $get.path "/healthz"))))) -}}
{{- end -}}
{{- toYaml (merge $probe (deepCopy (index . 1))) -}}
{{- end -}}

{{- define "bleepstore.gcpSecret" -}}
{{- if eq .Values.storage.backend "gcp" -}}{{ .Values.storage.gcp.existingSecret }}{{- end -}}
{{- end -}}

{{- define "bleepstore.volumes" -}}
- name: config
  configMap: {name: {{ include "bleepstore.fullname" . }}}
- name: auth
  projected:
    sources:
      - secret:
          name: {{ include "bleepstore.authSecret" . | quote }}
          items:
            - {key: {{ include "bleepstore.accessKeyKey" . | quote }}, path: access-key}
            - {key: {{ include "bleepstore.secretKeyKey" . | quote }}, path: secret-key}
      {{- if include "bleepstore.isCluster" . }}
      - secret:
          name: {{ include "bleepstore.clusterSecret" . | quote }}
          items: [{key: {{ ternary .Values.cluster.existingSecretKey "secret" (ne .Values.cluster.existingSecret "") | quote }}, path: cluster-secret}]
      {{- end }}
      {{- with .Values.metrics.existingSecret }}
      - secret:
          name: {{ . | quote }}
          items: [{key: {{ $.Values.metrics.tokenKey | quote }}, path: metrics-token}]
      {{- end }}
      {{- with (.Values.encryption).existingSecret }}
      - secret:
          name: {{ . | quote }}
          items: [{key: {{ ($.Values.encryption).keysKey | quote }}, path: master-keys}]
      {{- end }}
      {{- with include "bleepstore.adminSecret" . }}
      - secret:
          name: {{ . | quote }}
          items: [{key: {{ include "bleepstore.adminTokenKey" $ | quote }}, path: admin-token}]
      {{- end }}
      {{- with include "bleepstore.spareSecret" . }}
      - secret: {name: {{ . | quote }}, optional: true}
      {{- end }}
      {{- with .Values.auth.identitySecret }}
      - secret:
          name: {{ . | quote }}
          items:
            - {key: {{ $.Values.auth.identityKeyKey | quote }}, path: identity-key}
            {{- with $.Values.auth.formerIdentityKeyKey }}
            - {key: {{ . | quote }}, path: former-identity-key}
            {{- end }}
      {{- end }}
      {{- range include "bleepstore.ownUsers" . | fromJsonArray }}
      - secret:
          name: {{ default (printf "%s-users" (include "bleepstore.fullname" $)) .user.existingSecret | quote }}
          items:
            - {key: {{ ternary .user.existingSecretKey (toString .at) (not (empty .user.existingSecret)) | quote }}, path: users/{{ .at }}}
      {{- end }}
{{- if include "bleepstore.mountsState" . }}
- name: identities
  projected:
    sources:
      {{- include "bleepstore.stateSources" . | nindent 6 }}
{{- end }}
- name: tmp
  emptyDir: {{ ternary (dict) (dict "sizeLimit" .Values.tmpSize) (empty .Values.tmpSize) | toJson }}
{{- if not (include "bleepstore.hasClaim" .) }}
- name: data
  emptyDir: {}
{{- else if .Values.persistence.existingClaim }}
- name: data
  persistentVolumeClaim: {claimName: {{ .Values.persistence.existingClaim | quote }}}
{{- end }}
{{- if .Values.tls.enabled }}
- name: tls
  secret:
    secretName: {{ include "bleepstore.tlsSecret" . | quote }}
    items:
      - {key: {{ ternary .Values.tls.certKey "tls.crt" (ne .Values.tls.existingSecret "") | quote }}, path: tls.crt}
      - {key: {{ ternary .Values.tls.keyKey "tls.key" (ne .Values.tls.existingSecret "") | quote }}, path: tls.key}
{{- end }}
{{- with .Values.tls.clientCaSecret }}
- name: client-ca
  secret:
    secretName: {{ . | quote }}
    items: [{key: {{ default "ca.crt" $.Values.tls.clientCaKey | quote }}, path: ca.crt}]
{{- end }}
{{- include "bleepstore.clientCert" (list . "volumes" 0) }}
{{- with include "bleepstore.gcpSecret" . }}
- name: gcp
  secret:
    secretName: {{ . | quote }}
    items: [{key: {{ $.Values.storage.gcp.credentialsKey | quote }}, path: credentials.json}]
{{- end }}
{{- include "bleepstore.originEntries" (list . "volumes" 0) }}
{{- include "bleepstore.backupEntries" (list . "volumes" 0) }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}
