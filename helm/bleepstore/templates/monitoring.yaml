{{- $full := include "bleepstore.fullname" . }}
{{- range $kind, $monitor := dict "ServiceMonitor" .Values.metrics.serviceMonitor "PodMonitor" .Values.metrics.podMonitor }}
{{- if $monitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: {{ $kind }}
metadata:
  name: {{ $full }}
  namespace: {{ default $.Release.Namespace $monitor.namespace }}
  labels:
    {{- include "bleepstore.labels" (list $ "server" $monitor.labels) | nindent 4 }}
  {{- with include "bleepstore.annotations" (list $ (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  namespaceSelector: {matchNames: [{{ $.Release.Namespace | quote }}]}
  selector:
    matchLabels:
      {{- include "bleepstore.selector" (list $ "server") | nindent 6 }}
      {{- if eq $kind "ServiceMonitor" }}
      bleepstore/service: headless
      {{- end }}
  {{ ternary "endpoints" "podMetricsEndpoints" (eq $kind "ServiceMonitor") }}:
    - {{- include "bleepstore.scrape" (list $ $monitor) | nindent 6 }}
{{- end }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $full }}
  namespace: {{ default $.Release.Namespace .namespace }}
  labels:
    {{- include "bleepstore.labels" (list $ "server" .labels) | nindent 4 }}
  {{- with include "bleepstore.annotations" (list $ (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  groups:
    {{- include "bleepstore.ruleGroups" $ | nindent 4 }}
    {{- with .extraGroups }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.metrics.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}-dashboard
  namespace: {{ default $.Release.Namespace .namespace }}
  labels:
    {{- include "bleepstore.labels" (list $ "server" .labels) | nindent 4 }}
  {{- with include "bleepstore.annotations" (list $ .annotations) }}
  {{- . | nindent 2 }}
  {{- end }}
data:
  {{ $full }}.json: |
    {{- include "bleepstore.file" (list $ "files/dashboard.json") | nindent 4 }}
{{- end }}
{{- end }}
