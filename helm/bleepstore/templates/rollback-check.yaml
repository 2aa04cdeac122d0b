{{- /*
A rollback renders no template, but runs the hooks of the revision that it returns to. This one keeps a cluster that has
grown from going back to one pod, which would have no quorum. Without Helm, the Job would run as an ordinary object.
*/}}
{{- if and (include "bleepstore.isCluster" .) (eq (int .Values.replicas) 1) (include "bleepstore.seesKubernetes" .) }}
{{- $hook := dict "helm.sh/hook" "pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $second := printf "%s-1" (include "bleepstore.fullname" .) }}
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
      {{- /* A service mesh's sidecar would keep the Job from ending. */}}
      annotations: {sidecar.istio.io/inject: "false", linkerd.io/inject: disabled}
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
              context = ssl._create_unverified_context()  # the probe carries no secret
              if certificate := os.environ.get("BLEEPSTORE_CLIENT_CERT_FILE"):
                  context.load_cert_chain(certificate, os.environ["BLEEPSTORE_CLIENT_KEY_FILE"])
              try:
                  urllib.request.urlopen(sys.argv[1], timeout=30, context=context)
              except OSError:
                  sys.exit(0)
              sys.exit(sys.argv[2])
            - {{ include "bleepstore.scheme" . }}://{{ $second }}.{{ include "bleepstore.headless" . }}.{{ .Release.Namespace }}.svc:9000/readyz
            - {{ $second }} is a member of the cluster, and this revision has only one pod. Nothing has been changed.
          {{- if .Values.tls.clientCertSecret }}
          env:
            {{- include "bleepstore.clientCert" (list . "env" 12) }}
          volumeMounts:
            {{- include "bleepstore.clientCert" (list . "volumeMounts" 12) }}
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "bleepstore.jobContainer" (list . .Values.tests.resources) | nindent 10 }}
      {{- if .Values.tls.clientCertSecret }}
      volumes:
        {{- include "bleepstore.clientCert" (list . "volumes" 8) }}
      {{- end }}
{{- end }}
