{{/* The settings that auxiliary pods share with the server: their identity, and where they may be scheduled. */}}
{{- define "bleepstore.jobPod" -}}
restartPolicy: Never
automountServiceAccountToken: false
enableServiceLinks: false
{{- with include "bleepstore.pullSecrets" . }}
{{ . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with include "bleepstore.securityContext" .Values.podSecurityContext }}
securityContext:
  {{- . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* Takes (list $ suffix). Returns a hook's name. Without Helm, nothing deletes the last Job, which cannot be changed. */}}
{{- define "bleepstore.jobName" -}}
{{- $root := index . 0 -}}
{{- include "bleepstore.fullname" $root }}-{{ index . 1 }}
{{- if not (include "bleepstore.seesKubernetes" $root) -}}
{{- $made := list (include "bleepstore.pod" $root) (include "bleepstore.stateChecksum" $root) ($root.Values.identitiesJob).resources ($root.Values.identitiesJob).podAnnotations ($root.Values.upgradeCheck).resources ($root.Values.upgradeCheck).podAnnotations $root.Values.service.port -}}
-{{ compact $made | toJson | sha256sum | trunc 6 }}
{{- end -}}
{{- end -}}

{{/* Takes further annotations. A service mesh's sidecar would keep a Job from ending. */}}
{{- define "bleepstore.jobPodAnnotations" -}}
annotations: {{ merge (deepCopy (default (dict) .)) (dict "sidecar.istio.io/inject" "false" "linkerd.io/inject" "disabled") | toJson }}
{{- end -}}

{{/* Takes (list $ values). JSON: the resources in these values, or else enough to satisfy a ResourceQuota. */}}
{{- define "bleepstore.hookResources" -}}
{{- $limits := pick (default (dict) ((index . 0).Values.resources).limits) "cpu" "memory" -}}
{{- default (dict "requests" (dict "cpu" "10m" "memory" "64Mi") "limits" $limits) (index . 1).resources | toJson -}}
{{- end -}}

{{/* Takes (list $ resources). Returns the settings of an unprivileged container that can write only to its mounts. */}}
{{- define "bleepstore.jobContainer" -}}
{{- with index . 1 -}}
resources:
  {{- toYaml . | nindent 2 }}
{{ end -}}
{{- with include "bleepstore.securityContext" (index . 0).Values.containerSecurityContext -}}
securityContext:
  {{- . | nindent 2 }}
{{- end -}}
{{- end -}}

{{/* Takes (list $ prefix). Returns the root user's keys as environment variables. */}}
{{- define "bleepstore.keyVariables" -}}
{{- $root := index . 0 -}}{{- $prefix := index . 1 -}}
- name: {{ $prefix }}ACCESS_KEY{{ ternary "_ID" "" (eq $prefix "AWS_") }}
  valueFrom:
    secretKeyRef: {name: {{ include "bleepstore.authSecret" $root | quote }}, key: {{ include "bleepstore.accessKeyKey" $root | quote }}}
- name: {{ ternary "AWS_SECRET_ACCESS_KEY" (printf "%sSECRET_KEY" $prefix) (eq $prefix "AWS_") }}
  valueFrom:
    secretKeyRef: {name: {{ include "bleepstore.authSecret" $root | quote }}, key: {{ include "bleepstore.secretKeyKey" $root | quote }}}
{{- end -}}

{{/* Takes (list $ field indent). Returns the entries of a pod's field that give it the client certificate, if any. */}}
{{- define "bleepstore.clientCert" -}}
{{- with (index . 0).Values.tls.clientCertSecret -}}
{{- index (include "bleepstore.clientCertFields" . | fromYaml) (index $ 1) | toYaml | nindent (index $ 2) -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.clientCertFields" -}}
env:
  - {name: BLEEPSTORE_CLIENT_CERT_FILE, value: /etc/bleepstore/client-cert/tls.crt}
  - {name: BLEEPSTORE_CLIENT_KEY_FILE, value: /etc/bleepstore/client-cert/tls.key}
volumeMounts:
  - {name: client-cert, mountPath: /etc/bleepstore/client-cert, readOnly: true}
volumes:
  - name: client-cert
    secret:
      secretName: {{ . | quote }}
      items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
{{- end -}}

{{/* The region to sign requests for. If the server's region is empty, it accepts any. */}}
{{- define "bleepstore.region" -}}{{ default "us-east-1" (dig "server" "region" "" .Values.config) }}{{- end -}}
