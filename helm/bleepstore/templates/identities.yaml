{{- if or (include "bleepstore.mountsState" .) (include "bleepstore.usesJob" .) }}
{{- $name := printf "%s-identities" (include "bleepstore.fullname" .) }}
{{- $keys := include "bleepstore.identityKeys" . | fromJsonArray }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "identities") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
data:
  identities.json: |
    {{- include "bleepstore.identities" . | nindent 4 }}
{{- $own := dict }}
{{- range $keys }}
{{- if .given.secretKey }}{{ $_ := set $own .file (b64enc .given.secretKey) }}{{ end }}
{{- end }}
{{- with $own }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list $ "identities") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list $ (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
type: Opaque
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
