{{- if include "bleepstore.hasState" . }}
{{- $name := printf "%s-identities" (include "bleepstore.fullname" .) }}
{{- $job := default (dict) .Values.identitiesJob }}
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
{{- if $job.enabled }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "identities") | nindent 4 }}
  {{- include "bleepstore.annotations" (list . (dict "helm.sh/hook" "post-install,post-upgrade,post-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded")) | nindent 2 }}
spec:
  # The first attempt may still reach the pod that this upgrade replaces.
  backoffLimit: 3
  template:
    metadata:
      labels:
        {{- include "bleepstore.labels" (list . "identities") | nindent 8 }}
      {{- with $job.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "bleepstore.jobPod" . | nindent 6 }}
      containers:
        - name: apply
          image: {{ include "bleepstore.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - bleepstore
            - admin
            - apply
            - /etc/bleepstore/identities/identities.json
            - --wait=600
            {{- if .Values.tls.enabled }}
            - --cert-file=/etc/bleepstore/identities/tls.crt
            {{- end }}
          env:
            - {name: BLEEPSTORE_ADMIN_ENDPOINT, value: {{ include "bleepstore.adminEndpoint" . | quote }}}
            - {name: BLEEPSTORE_SERVER_REGION, value: {{ include "bleepstore.region" . | quote }}}
            {{- include "bleepstore.keyVariables" (list . "BLEEPSTORE_AUTH_") | nindent 12 }}
            {{- include "bleepstore.clientCert" (list . "env" 12) }}
          {{- include "bleepstore.jobContainer" (list . $job.resources) | nindent 10 }}
          volumeMounts:
            - {name: identities, mountPath: /etc/bleepstore/identities, readOnly: true}
            {{- include "bleepstore.clientCert" (list . "volumeMounts" 12) }}
      volumes:
        {{- include "bleepstore.clientCert" (list . "volumes" 8) }}
        - name: identities
          projected:
            sources:
              {{- include "bleepstore.stateSources" . | nindent 14 }}
              {{- if .Values.tls.enabled }}
              - secret:
                  name: {{ include "bleepstore.tlsSecret" . | quote }}
                  items: [{key: {{ ternary .Values.tls.certKey "tls.crt" (ne .Values.tls.existingSecret "") | quote }}, path: tls.crt}]
              {{- end }}
{{- end }}
{{- end }}
