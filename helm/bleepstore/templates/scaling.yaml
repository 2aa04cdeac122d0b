{{- if .Values.autoscaling.enabled }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "bleepstore.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ include "bleepstore.fullname" . }}
  {{- with .Values.autoscaling }}
  minReplicas: {{ int .minReplicas }}
  maxReplicas: {{ int .maxReplicas }}
  metrics:
    {{- range $resource, $target := dict "cpu" .targetCPUUtilizationPercentage "memory" .targetMemoryUtilizationPercentage }}
    {{- with int $target }}
    - type: Resource
      resource:
        name: {{ $resource }}
        target: {type: Utilization, averageUtilization: {{ . }}}
    {{- end }}
    {{- end }}
    {{- with .metrics }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .behavior }}
  behavior:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
{{- end }}
{{- with .Values.podDisruptionBudget }}
{{- if or .enabled (and (include "bleepstore.isCluster" $) $.Values.cluster.disruptionBudget) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "bleepstore.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list $ "server") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list $ (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "bleepstore.selector" (list $ "server") | nindent 6 }}
  {{- if kindIs "invalid" .minAvailable }}
  maxUnavailable: {{ toJson .maxUnavailable }}
  {{- else }}
  minAvailable: {{ toJson .minAvailable }}
  {{- end }}
{{- end }}
{{- end }}
