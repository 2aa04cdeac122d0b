{{- if not .Values.auth.existingSecret }}
{{- $name := include "bleepstore.authSecret" . }}
{{- $key := b64enc .Values.auth.secretKey }}
{{- $annotations := dict }}
{{- if not $key }}
{{- if or (include "bleepstore.hasClaim" .) (include "bleepstore.isShared" .) }}
{{- $annotations = dict "helm.sh/resource-policy" "keep" }}
{{- end }}
{{- /* A generated key is kept across upgrades. Without access to a cluster, lookup finds nothing. */}}
{{- $key = dig "data" "secret-key" (randAlphaNum 40 | b64enc) (default (dict) (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . $annotations) }}
  {{- . | nindent 2 }}
  {{- end }}
type: Opaque
data:
  access-key: {{ .Values.auth.accessKey | b64enc | quote }}
  secret-key: {{ $key | quote }}
{{- end }}
{{- $own := dict }}
{{- range include "bleepstore.ownUsers" . | fromJsonArray }}
{{- if .user.secretKey }}{{ $_ := set $own (toString .at) (b64enc .user.secretKey) }}{{ end }}
{{- end }}
{{- with $own }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "bleepstore.fullname" $ }}-users
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list $ "server") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list $ (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
type: Opaque
data:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if and (.Values.admin).enabled (not .Values.admin.existingSecret) }}
{{- $name := include "bleepstore.adminSecret" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
type: Opaque
data:
  token: {{ dig "data" "token" (randAlphaNum 40 | b64enc) (default (dict) (lookup "v1" "Secret" .Release.Namespace $name)) | quote }}
{{- end }}
{{- if and (include "bleepstore.isCluster" .) (not .Values.cluster.existingSecret) }}
{{- $name := include "bleepstore.clusterSecret" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server") | nindent 4 }}
  {{- include "bleepstore.annotations" (list . (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
type: Opaque
{{- /* A tool that renders without lookup generates another secret, which would cut off each pod that restarts. */}}
immutable: true
data:
  secret: {{ dig "data" "secret" (randAlphaNum 64 | b64enc) (default (dict) (lookup "v1" "Secret" .Release.Namespace $name)) | quote }}
{{- end }}
{{- with include "bleepstore.spareSecret" . }}
{{- /* Without lookup, Kubernetes rejects each later rendering of this Secret. Only a generated root key justifies that. */}}
{{- if or (include "bleepstore.seesKubernetes" $) (not (or $.Values.auth.existingSecret $.Values.auth.secretKey)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list $ "server") | nindent 4 }}
  {{- include "bleepstore.annotations" (list $ (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
type: Opaque
immutable: true
data:
  spare-identity-key: {{ dig "data" "spare-identity-key" (randAlphaNum 64 | b64enc) (lookup "v1" "Secret" $.Release.Namespace .) | quote }}
{{- end }}
{{- end }}
