{{- include "bleepstore.check" . -}}
{{- $isShared := include "bleepstore.isShared" . -}}
apiVersion: apps/v1
kind: {{ ternary "Deployment" "StatefulSet" (not (empty $isShared)) }}
metadata:
  name: {{ include "bleepstore.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ int (include "bleepstore.replicas" .) }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "bleepstore.selector" (list . "server") | nindent 6 }}
  {{- with .Values.updateStrategy }}
  {{ ternary "strategy" "updateStrategy" (not (empty $isShared)) }}:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if not $isShared }}
  serviceName: {{ include "bleepstore.headless" . }}
  {{- end }}
  {{- if and (not $isShared) (eq (include "bleepstore.podManagementPolicy" .) "Parallel") }}
  podManagementPolicy: Parallel
  {{- end }}
  {{- if and (include "bleepstore.hasClaim" .) (not .Values.persistence.existingClaim) }}
  {{- include "bleepstore.claim" . | nindent 2 }}
  {{- end }}
  template:
    {{- include "bleepstore.pod" . | nindent 4 }}
