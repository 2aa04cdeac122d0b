{{- if .Values.loadtest.enabled }}
{{- $load := .Values.loadtest }}
{{- $name := printf "%s-loadtest" (include "bleepstore.fullname" .) }}
{{- $files := list }}
{{- range $path, $_ := .Files.Glob "files/loadtests/**.py" }}
{{- $files = append $files (trimPrefix "files/loadtests/" $path) }}
{{- end }}
{{- if not $files }}{{ fail "files/loadtests is not in this chart" }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "loadtest") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . (dict)) }}
  {{- . | nindent 2 }}
  {{- end }}
data:
  {{- range $files }}
  {{ replace "/" "." . }}: {{ $.Files.Get (printf "files/loadtests/%s" .) | toJson }}
  {{- end }}
---
# A Job is immutable, so each revision of the release creates a new Job, and Helm removes the previous one.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ .Release.Revision }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "loadtest") | nindent 4 }}
  {{- with include "bleepstore.annotations" (list . $load.annotations) }}
  {{- . | nindent 2 }}
  {{- end }}
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: {{ int $load.ttlSecondsAfterFinished }}
  template:
    metadata:
      labels:
        {{- include "bleepstore.labels" (list . "loadtest") | nindent 8 }}
    spec:
      {{- include "bleepstore.jobPod" . | nindent 6 }}
      initContainers:
        # The load tests sign requests with the server's code. Copy it from the server's image for the Locust container.
        - name: code
          image: {{ include "bleepstore.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - python
            - -c
            - |
              import pathlib, shutil, bleepstore
              shutil.copytree(pathlib.Path(bleepstore.__file__).parent, "/code/bleepstore", ignore=shutil.ignore_patterns("__pycache__"))
          {{- include "bleepstore.jobContainer" (list . $load.resources) | nindent 10 }}
          volumeMounts:
            - {name: code, mountPath: /code}
        # Wait for the server. Otherwise Locust could start first and count every refused connection as a failure.
        - name: wait
          image: {{ include "bleepstore.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - python
            - -c
            - |
              import os, ssl, sys, time, urllib.request
              for attempt in range(300):
                  try:
                      context = ssl._create_unverified_context()
                      if "BLEEPSTORE_CLIENT_CERT_FILE" in os.environ:
                          context.load_cert_chain(os.environ["BLEEPSTORE_CLIENT_CERT_FILE"], os.environ["BLEEPSTORE_CLIENT_KEY_FILE"])
                      urllib.request.urlopen(os.environ["LOCUST_HOST"] + "/readyz", timeout=5, context=context)
                      sys.exit(0)
                  except OSError as error:
                      reason = error
                      time.sleep(2)
              sys.exit(f"the server is not ready: {reason}")
          env:
            - {name: LOCUST_HOST, value: {{ default (include "bleepstore.endpoint" .) $load.host | quote }}}
            {{- include "bleepstore.clientCert" (list . "env" 12) }}
          {{- if .Values.tls.clientCertSecret }}
          volumeMounts:
            {{- include "bleepstore.clientCert" (list . "volumeMounts" 12) }}
          {{- end }}
          {{- include "bleepstore.jobContainer" (list . $load.resources) | nindent 10 }}
      containers:
        - name: locust
          image: {{ include "bleepstore.imageOf" (list . $load.image) | quote }}
          imagePullPolicy: {{ $load.image.pullPolicy }}
          command: [locust, -f, /load/loadtests/locustfile.py, --headless, --only-summary]
          args:
            - --users={{ int $load.users }}
            - --spawn-rate={{ $load.spawnRate }}
            - --run-time={{ $load.runTime }}
            {{- with $load.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            {{- toYaml $load.scenarios | nindent 12 }}
          env:
            - {name: PYTHONPATH, value: "/code:/load"}
            - {name: PYTHONDONTWRITEBYTECODE, value: "1"}
            - {name: HOME, value: /tmp}
            - {name: LOCUST_HOST, value: {{ default (include "bleepstore.endpoint" .) $load.host | quote }}}
            - {name: LOCUST_BUCKET, value: {{ $load.bucket | quote }}}
            - {name: LOCUST_REGION, value: {{ include "bleepstore.region" . | quote }}}
            {{- include "bleepstore.keyVariables" (list . "LOCUST_") | nindent 12 }}
            {{- include "bleepstore.clientCert" (list . "env" 12) }}
          {{- include "bleepstore.jobContainer" (list . $load.resources) | nindent 10 }}
          volumeMounts:
            - {name: code, mountPath: /code, readOnly: true}
            - {name: loadtests, mountPath: /load/loadtests, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "bleepstore.clientCert" (list . "volumeMounts" 12) }}
      volumes:
        {{- include "bleepstore.clientCert" (list . "volumes" 8) }}
        - name: code
          emptyDir: {}
        - name: loadtests
          configMap:
            name: {{ $name }}
            items:
              {{- range $files }}
              - {key: {{ replace "/" "." . }}, path: {{ . }}}
              {{- end }}
        - name: tmp
          emptyDir: {}
{{- end }}
