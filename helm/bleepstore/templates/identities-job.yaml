{{- /* This runs even without a state, because the values may have lost their last key. */}}
{{- $hasServer := or .Values.autoscaling.enabled (int (include "bleepstore.replicas" .)) }}
{{- if and (include "bleepstore.usesJob" .) $hasServer (not (dig "server" "read_only" false .Values.config)) }}
{{- $job := default (dict) .Values.identitiesJob }}
{{- $annotations := dict }}
{{- $name := printf "%s-identities-%d" (include "bleepstore.fullname" .) .Release.Revision }}
{{- /*
Helm waits for a hook. It must not if a take-over may last for hours, or if a parent chart's pods need their keys to
become ready. Argo CD runs only a hook again, and a Sync hook without waiting for those pods.
*/}}
{{- $mayTakeOver := and .Release.IsInstall .Values.persistence.existingClaim }}
{{- $isAwaited := and (include "bleepstore.hasState" .) .Chart.IsRoot (not $mayTakeOver) }}
{{- if or $isAwaited (not (include "bleepstore.seesKubernetes" .)) }}
{{- $name = include "bleepstore.jobName" (list . "identities") }}
{{- $annotations = dict
  "helm.sh/hook" "post-install,post-upgrade,post-rollback"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- if not .Chart.IsRoot }}{{ $_ := set $annotations "argocd.argoproj.io/hook" "Sync" }}{{ end }}
{{- else }}
{{- /*
After a refused upgrade, this revision's Job still exists, and Helm 3 would refuse to roll back over it. A hook with the
same name deletes it, and starts no pod.
*/}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "identities") | nindent 4 }}
  {{- include "bleepstore.annotations" (list . (dict "helm.sh/hook" "pre-rollback" "helm.sh/hook-weight" "1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded")) | nindent 2 }}
spec:
  completions: 0
  template:
    spec:
      {{- include "bleepstore.jobPod" . | nindent 6 }}
      containers:
        - name: none
          image: {{ include "bleepstore.image" . | quote }}
          {{- include "bleepstore.jobContainer" (list . (include "bleepstore.hookResources" (list . $job) | fromJson)) | nindent 10 }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "identities") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . $annotations) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  # An attempt may still reach a pod that this upgrade replaces.
  backoffLimit: 6
  {{- if $annotations }}
  ttlSecondsAfterFinished: 600
  {{- end }}
  template:
    metadata:
      labels:
        {{- include "bleepstore.labels" (list . "identities") | nindent 8 }}
      {{- include "bleepstore.jobPodAnnotations" $job.podAnnotations | nindent 6 }}
    spec:
      {{- include "bleepstore.jobPod" . | nindent 6 }}
      {{- /* The account may carry pull secrets. */}}
      serviceAccountName: {{ include "bleepstore.serviceAccount" . }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: {{ dict "nodeAffinity" . | toJson }}
      {{- end }}
      containers:
        - name: apply
          image: {{ include "bleepstore.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - bleepstore
            - admin
            - apply
            - /etc/bleepstore/identities/identities.json
            - --wait=3600
            {{- if .Values.tls.enabled }}
            - --cert-file=/etc/bleepstore/identities/tls.crt
            {{- end }}
          env:
            - {name: BLEEPSTORE_ADMIN_ENDPOINT, value: {{ include "bleepstore.adminEndpoint" . | quote }}}
            - {name: BLEEPSTORE_SERVER_REGION, value: {{ include "bleepstore.region" . | quote }}}
            {{- include "bleepstore.keyVariables" (list . "BLEEPSTORE_AUTH_") | nindent 12 }}
            {{- include "bleepstore.clientCert" (list . "env" 12) }}
            {{- $variables := include "bleepstore.stateVariables" . | fromJsonArray }}
            {{- range .Values.extraEnv }}
            {{- if has .name $variables }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
          {{- include "bleepstore.jobContainer" (list . (include "bleepstore.hookResources" (list . $job) | fromJson)) | nindent 10 }}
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
