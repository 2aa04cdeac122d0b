{{- if or .Values.networkPolicy.enabled (and (include "bleepstore.isCluster" .) .Values.cluster.networkPolicy) }}
{{- /* Without networkPolicy.enabled, the policy only closes the ports that the nodes of a cluster use. */}}
{{- $policy := ternary .Values.networkPolicy (dict) .Values.networkPolicy.enabled }}
{{- $nodes := list (dict "podSelector" (dict "matchLabels" (include "bleepstore.selector" (list . "server") | fromYaml))) }}
{{- $nodePorts := list }}
{{- range $name, $_ := include "bleepstore.nodePorts" . | fromJson }}
{{- $nodePorts = append $nodePorts (dict "port" $name "protocol" "TCP") }}
{{- end }}
{{- $own := dict "podSelector" (dict "matchLabels" (omit (include "bleepstore.selector" (list . "server") | fromYaml) "app.kubernetes.io/component")) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "bleepstore.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  podSelector:
    matchLabels:
      {{- include "bleepstore.selector" (list . "server") | nindent 6 }}
  policyTypes: [Ingress{{ if $policy.enabled }}, Egress{{ end }}]
  ingress:
    - ports:
        - {port: s3, protocol: TCP}
        {{- if .Values.console.enabled }}
        - {port: console, protocol: TCP}
        {{- end }}
        {{- if (.Values.grpc).enabled }}
        - {port: grpc, protocol: TCP}
        {{- end }}
        {{- if (.Values.website).enabled }}
        - {port: website, protocol: TCP}
        {{- end }}
      {{- with $policy.from }}
      from:
        {{- toYaml (prepend . $own) | nindent 8 }}
      {{- end }}
    {{- if include "bleepstore.hasMetricsPort" . }}
    - ports: [{port: metrics, protocol: TCP}]
      {{- with $policy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if include "bleepstore.hasAdmin" . }}
    - ports: [{port: admin, protocol: TCP}]
      {{- if $policy.enabled }}
      from:
        {{- toYaml (prepend (default (list) $policy.adminFrom) $own) | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with $nodePorts }}
    - {{- toYaml (dict "ports" . "from" $nodes) | nindent 6 }}
    {{- end }}
  {{- if not $policy.enabled }}
  {{- else if and $nodePorts (or $policy.egress (not (include "bleepstore.usesServices" .))) }}
  egress:
    - {{- toYaml (dict "to" $nodes) | nindent 6 }}
    # The nodes find each other through DNS.
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- with $policy.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- else if $policy.egress }}
  egress:
    {{- toYaml $policy.egress | nindent 4 }}
  {{- else if include "bleepstore.usesServices" . }}
  # All egress is allowed, because the chart does not know the {{ ternary "database" "storage service" (eq (include "bleepstore.backend" .) "erasure") }}'s addresses.
  egress: [{}]
  {{- else }}
  egress: []
  {{- end }}
{{- end }}
