{{- $service := .Values.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "bleepstore.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server" $service.labels) | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . $service.annotations) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  selector:
    {{- include "bleepstore.selector" (list . "server") | nindent 4 }}
  ports:
    - name: s3
      port: {{ int $service.port }}
      targetPort: s3
      protocol: TCP
      appProtocol: {{ include "bleepstore.scheme" . }}
      {{- with $service.nodePort }}
      nodePort: {{ int . }}
      {{- end }}
    {{- if .Values.console.enabled }}
    - name: console
      port: {{ int .Values.console.port }}
      targetPort: console
      protocol: TCP
      appProtocol: {{ include "bleepstore.scheme" . }}
    {{- end }}
    {{- if (.Values.grpc).enabled }}
    - name: grpc
      port: {{ int .Values.grpc.port }}
      targetPort: grpc
      protocol: TCP
      appProtocol: https
    {{- end }}
    {{- if (.Values.website).enabled }}
    - name: website
      port: {{ int (.Values.website).port }}
      targetPort: website
      protocol: TCP
      appProtocol: {{ include "bleepstore.scheme" . }}
    {{- end }}
  {{- range $name := list "clusterIP" "loadBalancerClass" "externalTrafficPolicy" "ipFamilyPolicy" }}
  {{- with index $service $name }}
  {{ $name }}: {{ . | quote }}
  {{- end }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
---
# This headless Service gives the pods DNS names and is used to scrape metrics. It is not exposed outside the cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "bleepstore.headless" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server" (dict "bleepstore/service" "headless")) | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "bleepstore.selector" (list . "server") | nindent 4 }}
  ports:
    - {name: s3, port: 9000, targetPort: s3, protocol: TCP}
    {{- if include "bleepstore.hasMetricsPort" . }}
    - {name: metrics, port: {{ int .Values.metrics.port }}, targetPort: metrics, protocol: TCP}
    {{- end }}
    {{- range $name, $port := include "bleepstore.nodePorts" . | fromJson }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}, protocol: TCP}
    {{- end }}
{{- if include "bleepstore.hasAdmin" . }}
---
# The administration API has a separate Service, so that exposing S3 does not expose it.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "bleepstore.adminService" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "server" (dict "bleepstore/service" "admin")) | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  type: ClusterIP
  selector:
    {{- include "bleepstore.selector" (list . "server") | nindent 4 }}
  ports:
    - name: admin
      port: {{ include "bleepstore.adminPort" . }}
      targetPort: admin
      protocol: TCP
      appProtocol: {{ include "bleepstore.scheme" . }}
{{- end }}
