{{- /* Tries the new image, settings and state before an upgrade changes anything. A rollback may lead to a refused revision. */}}
{{- if ne (toString (.Values.upgradeCheck).enabled) "false" }}
{{- $name := printf "%s-check" (include "bleepstore.fullname" .) }}
{{- $isLive := include "bleepstore.seesKubernetes" . }}
{{- $whyImageOnly := include "bleepstore.whyImageOnly" . }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $inputs := dict }}
{{- if not $whyImageOnly }}
{{- $inputs = include "bleepstore.checkInputs" . | fromJson }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "check") | nindent 4 }}
  {{- include "bleepstore.annotations" (list . (merge (dict "helm.sh/hook-weight" "-1") $hook)) | nindent 2 }}
type: Opaque
data:
  {{- toYaml $inputs.data | nindent 2 }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "bleepstore.jobName" (list . "check") }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "check") | nindent 4 }}
  {{- include "bleepstore.annotations" (list . (merge (dict "helm.sh/hook-output-log-policy" "hook-failed") $hook)) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- include "bleepstore.labels" (list . "check") | nindent 8 }}
      {{- include "bleepstore.jobPodAnnotations" (.Values.upgradeCheck).podAnnotations | nindent 6 }}
    spec:
      {{- $pod := include "bleepstore.jobPod" . | fromYaml }}
      {{- /* The settings may name the account's token, and the account may carry pull secrets. A new one does not exist yet. */}}
      {{- $_ := set $pod "automountServiceAccountToken" .Values.serviceAccount.automountToken }}
      {{- $account := ternary "" (include "bleepstore.serviceAccount" .) .Values.serviceAccount.create }}
      {{- with default $account (include "bleepstore.liveSpec" . | fromJson | dig "template" "spec" "serviceAccountName" "") }}
      {{- $_ := set $pod "serviceAccountName" . }}
      {{- end }}
      {{- with (.Values.affinity).nodeAffinity }}{{ $_ := set $pod "affinity" (dict "nodeAffinity" .) }}{{ end }}
      {{- range $field, $value := merge (pick .Values "priorityClassName" "runtimeClassName") (pick $inputs "volumes") }}
      {{- if $value }}{{ $_ := set $pod $field $value }}{{ end }}
      {{- end }}
      {{- toYaml $pod | nindent 6 }}
      containers:
        - name: bleepstore
          image: {{ include "bleepstore.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "bleepstore.jobContainer" (list . (include "bleepstore.hookResources" (list . .Values.upgradeCheck) | fromJson)) | nindent 10 }}
          {{- if $whyImageOnly }}
          args: [version]
          {{- else }}
          {{- if not $isLive }}
          {{- /* Argo CD also runs this before the first installation. */}}
          command:
            - python
            - -c
            - |
              import os, socket, sys
              try:
                  socket.create_connection(({{ printf "%s.%s.svc" (include "bleepstore.fullname" .) .Release.Namespace | quote }}, {{ int .Values.service.port }}), 10).close()
              except OSError as error:
                  sys.exit(print(f"nothing was checked, because no server responds: {error}"))
              os.execvp("bleepstore", ["bleepstore", *sys.argv[1:]])
          {{- end }}
          args:
            - config
            - check-upgrade
            - --endpoint-url={{ include "bleepstore.adminEndpoint" . }}
            {{- if include "bleepstore.hasState" . }}
            - --state=/etc/bleepstore/identities/identities.json
            {{- end }}
            {{- with without (default (list) .Values.extraArgs) "--dev" }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- toYaml $inputs.container | nindent 10 }}
          {{- end }}
{{- end }}
