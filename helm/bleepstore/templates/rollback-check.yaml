{{- /*
A rollback renders no template, but runs the hooks of the revision that it returns to. This one keeps a cluster that
serves from going back to a single server, or to one pod without a quorum. Without Helm, it would run as an ordinary Job.
*/}}
{{- $isCluster := include "bleepstore.isCluster" . }}
{{- $mayConvert := and (eq .Values.metadata.engine "sqlite") (eq .Values.storage.backend "local") .Values.persistence.enabled (not .Values.persistence.existingClaim) }}
{{- $isChecked := ne (toString (.Values.upgradeCheck).enabled) "false" }}
{{- if and $isChecked (or $isCluster $mayConvert) (eq (int (include "bleepstore.replicas" .)) 1) (include "bleepstore.seesKubernetes" .) }}
{{- $hook := dict "helm.sh/hook" "pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
{{- $url := printf "%s://%s-%%d.%s.%s.svc:9000" (include "bleepstore.scheme" .) (include "bleepstore.fullname" .) (include "bleepstore.headless" .) .Release.Namespace }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "bleepstore.fullname" . }}-has-not-grown
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "rollback-check") | nindent 4 }}
  {{- include "bleepstore.annotations" (list . $hook) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- include "bleepstore.labels" (list . "rollback-check") | nindent 8 }}
      {{- include "bleepstore.jobPodAnnotations" (.Values.upgradeCheck).podAnnotations | nindent 6 }}
    spec:
      {{- include "bleepstore.jobPod" . | nindent 6 }}
      {{- /* The account may carry pull secrets. */}}
      serviceAccountName: {{ include "bleepstore.serviceAccount" . }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: {{ dict "nodeAffinity" . | toJson }}
      {{- end }}
      containers:
        - name: check
          image: {{ include "bleepstore.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - python
            - -c
            - |
              import os, ssl, sys, urllib.request
              context = ssl._create_unverified_context()  # a probe carries no secret
              if certificate := os.environ.get("BLEEPSTORE_CLIENT_CERT_FILE"):
                  context.load_cert_chain(certificate, os.environ["BLEEPSTORE_CLIENT_KEY_FILE"])
              for url, sign in zip(sys.argv[1::2], sys.argv[2::2]):
                  try:
                      status = urllib.request.urlopen(url, timeout=20, context=context).status
                  except Exception as error:  # a store that does not answer may need this rollback
                      status = getattr(error, "code", None)
                  if status == int(sign):
                      sys.exit("The store has grown since this revision, which could not serve it. Nothing has been changed.")
          args:
            - {{ printf $url 1 }}/readyz
            - "200"
            {{- if not $isCluster }}
            {{- /* Only a node answers that it must not be stopped. */}}
            - {{ printf $url 0 }}/minio/health/cluster?maintenance=true
            - "412"
            {{- end }}
          {{- if .Values.tls.clientCertSecret }}
          env:
            {{- include "bleepstore.clientCert" (list . "env" 12) }}
          volumeMounts:
            {{- include "bleepstore.clientCert" (list . "volumeMounts" 12) }}
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "bleepstore.jobContainer" (list . (include "bleepstore.hookResources" (list . (default (dict) .Values.upgradeCheck)) | fromJson)) | nindent 10 }}
      {{- if .Values.tls.clientCertSecret }}
      volumes:
        {{- include "bleepstore.clientCert" (list . "volumes" 8) }}
      {{- end }}
{{- end }}
