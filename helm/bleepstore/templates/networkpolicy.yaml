{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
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
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: s3, protocol: TCP}
        {{- if .Values.console.enabled }}
        - {port: console, protocol: TCP}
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
      from:
        {{- toYaml (prepend (default (list) $policy.adminFrom) $own) | nindent 8 }}
    {{- end }}
  {{- if $policy.egress }}
  egress:
    {{- toYaml $policy.egress | nindent 4 }}
  {{- else if eq .Values.mode "gateway" }}
  # All egress is allowed, because the chart does not know the storage service's addresses.
  egress: [{}]
  {{- else }}
  egress: []
  {{- end }}
{{- end }}
