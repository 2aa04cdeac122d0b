{{- if .Values.tests.enabled }}
{{- $name := printf "%s-test" (include "bleepstore.fullname" .) }}
{{- /* `helm test --logs` takes every test hook for a pod, and reads its log after the test has ended. */}}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" }}
{{- range $check := list "put-get" "presign" "list" }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-{{ $check }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list $ "test") | nindent 4 }}
  {{- include "bleepstore.annotations" (list $ $hook) | nindent 2 }}
spec:
  {{- include "bleepstore.jobPod" $ | nindent 2 }}
  containers:
    - name: test
      image: {{ include "bleepstore.image" $ | quote }}
      imagePullPolicy: {{ $.Values.image.pullPolicy }}
      command:
        - python
        - -c
        - |
          {{- include "bleepstore.file" (list $ "files/tests/s3.py") | nindent 10 }}
        - {{ $check }}
      env:
        - {name: S3_ENDPOINT, value: {{ include "bleepstore.endpoint" $ | quote }}}
        - {name: S3_BUCKET, value: {{ printf "%s-%s" $.Values.tests.bucket $check | quote }}}
        - {name: AWS_DEFAULT_REGION, value: {{ include "bleepstore.region" $ | quote }}}
        {{- if not (dig "auth" "enabled" true $.Values.config) }}
        - {name: S3_IS_OPEN, value: "true"}
        {{- end }}
        {{- include "bleepstore.keyVariables" (list $ "AWS_") | nindent 8 }}
        {{- include "bleepstore.clientCert" (list $ "env" 8) }}
      {{- include "bleepstore.jobContainer" (list $ $.Values.tests.resources) | nindent 6 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- include "bleepstore.clientCert" (list $ "volumeMounts" 8) }}
  volumes:
    {{- include "bleepstore.clientCert" (list $ "volumes" 4) }}
    - name: tmp
      emptyDir: {}
{{- end }}
{{- end }}
