{{- define "bleepstore.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{/* The name is truncated to leave room for suffixes such as "-headless" and a pod's ordinal. */}}
{{- define "bleepstore.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 45 | trimSuffix "-" -}}
{{- else if contains (include "bleepstore.name" .) .Release.Name -}}
{{- .Release.Name | trunc 45 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name (include "bleepstore.name" .) | trunc 45 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/* Takes (list $ component). Returns the labels that select the component's pods. */}}
{{- define "bleepstore.selector" -}}
{{- $root := index . 0 -}}
app.kubernetes.io/name: {{ include "bleepstore.name" $root }}
app.kubernetes.io/instance: {{ $root.Release.Name }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end -}}

{{/* Takes (list $ component) or (list $ component labels). Returns all labels of an object. Its own override the common ones. */}}
{{- define "bleepstore.labels" -}}
{{- $root := index . 0 -}}
{{- $own := ternary (last .) (dict) (gt (len .) 2) -}}
{{- $always := include "bleepstore.selector" (list $root (index . 1)) | fromYaml -}}
{{- $always = merge $always (dict
  "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-")
  "app.kubernetes.io/version" $root.Chart.AppVersion
  "app.kubernetes.io/part-of" "bleepstore"
  "app.kubernetes.io/managed-by" $root.Release.Service) -}}
{{- toYaml (merge $always (deepCopy $own) (deepCopy $root.Values.commonLabels)) -}}
{{- end -}}

{{/* Takes (list $ annotations). Returns an "annotations:" block, or nothing if there are none. */}}
{{- define "bleepstore.annotations" -}}
{{- with merge (deepCopy (index . 1)) (deepCopy (index . 0).Values.commonAnnotations) -}}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end -}}
{{- end -}}

{{- define "bleepstore.headless" -}}{{ include "bleepstore.fullname" . }}-headless{{- end -}}

{{/* Takes (list $ image). Returns registry/repository@digest or registry/repository:tag. */}}
{{- define "bleepstore.imageOf" -}}
{{- $root := index . 0 -}}{{- $image := index . 1 -}}
{{- $registry := default $image.registry $root.Values.global.imageRegistry -}}
{{- with $registry }}{{ trimSuffix "/" . }}/{{ end }}{{ $image.repository }}
{{- if $image.digest }}@{{ $image.digest }}{{ else }}:{{ default $root.Chart.AppVersion $image.tag }}{{ end -}}
{{- end -}}

{{/* Only the image that is built from the Dockerfile's target `cluster` has rqlited. */}}
{{- define "bleepstore.image" -}}
{{- $image := deepCopy .Values.image -}}
{{- if and (include "bleepstore.runsRqlite" .) (not $image.tag) }}{{ $_ := set $image "tag" (printf "%s-cluster" .Chart.AppVersion) }}{{ end -}}
{{- /* A published chart names its release's images. They replace only the default name, which is in no registry. */ -}}
{{- $published := index .Chart.Annotations "bleepstore/published-image" -}}
{{- if and $published (eq $image.repository "bleepstore") (not $image.registry) (not .Values.global.imageRegistry) }}{{ $_ := set $image "repository" $published }}{{ end -}}
{{- include "bleepstore.imageOf" (list . $image) -}}
{{- end -}}

{{/* A parent chart may list pull secrets as names or as objects, as in a pod spec. This chart's values are names. */}}
{{- define "bleepstore.pullSecrets" -}}
{{- $names := list -}}
{{- range concat (default (list) .Values.global.imagePullSecrets) .Values.image.pullSecrets -}}
{{- $names = append $names (ternary . (dict "name" .) (kindIs "map" .)) -}}
{{- end -}}
{{- with uniq $names -}}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end -}}
{{- end -}}

{{- define "bleepstore.serviceAccount" -}}
{{- default (ternary (include "bleepstore.fullname" .) "default" .Values.serviceAccount.create) .Values.serviceAccount.name -}}
{{- end -}}

{{- define "bleepstore.authSecret" -}}
{{- default (printf "%s-auth" (include "bleepstore.fullname" .)) .Values.auth.existingSecret -}}
{{- end -}}

{{/* The keys inside that Secret. The chart's own Secret uses the default names from values.yaml. */}}
{{- define "bleepstore.accessKeyKey" -}}{{ ternary .Values.auth.accessKeyKey "access-key" (ne .Values.auth.existingSecret "") }}{{- end -}}
{{- define "bleepstore.secretKeyKey" -}}{{ ternary .Values.auth.secretKeyKey "secret-key" (ne .Values.auth.existingSecret "") }}{{- end -}}

{{/* The Secret with the spare identity key of pods that have no volume for it, or "". */}}
{{- define "bleepstore.spareSecret" -}}
{{- if and (include "bleepstore.isShared" .) (not .Values.auth.identitySecret) }}{{ include "bleepstore.fullname" . }}-spare-key{{ end -}}
{{- end -}}

{{- define "bleepstore.certificateSecret" -}}
{{- default (printf "%s-tls" (include "bleepstore.fullname" .)) .Values.certificate.secretName -}}
{{- end -}}

{{/* The name of the TLS Secret, or "" if there is none. */}}
{{- define "bleepstore.tlsSecret" -}}
{{- if .Values.tls.existingSecret }}{{ .Values.tls.existingSecret }}{{ else if .Values.certificate.enabled }}{{ include "bleepstore.certificateSecret" . }}{{ end -}}
{{- end -}}

{{- define "bleepstore.ingressTlsSecret" -}}
{{- if .Values.ingress.tlsSecret }}{{ .Values.ingress.tlsSecret }}{{ else if .Values.certificate.enabled }}{{ include "bleepstore.certificateSecret" . }}{{ end -}}
{{- end -}}

{{- define "bleepstore.scheme" -}}{{ ternary "https" "http" .Values.tls.enabled }}{{- end -}}
{{- define "bleepstore.metricsPort" -}}{{ ternary "metrics" "s3" (ne (include "bleepstore.hasMetricsPort" .) "") }}{{- end -}}

{{/* The URL at which pods in the cluster reach the release. */}}
{{- define "bleepstore.endpoint" -}}
{{ include "bleepstore.scheme" . }}://{{ include "bleepstore.fullname" . }}.{{ .Release.Namespace }}.svc:{{ int .Values.service.port }}
{{- end -}}

{{/* JSON: the names in `domain`, without whitespace. */}}
{{- define "bleepstore.domains" -}}
{{- include "bleepstore.namesIn" .Values.domain -}}
{{- end -}}

{{/* JSON: the names in a comma-separated string. */}}
{{- define "bleepstore.namesIn" -}}
{{- $names := list -}}
{{- range splitList "," . -}}{{- with trim . -}}{{- $names = append $names . -}}{{- end -}}{{- end -}}
{{- toJson $names -}}
{{- end -}}

{{/* JSON: the hosts that are websites. */}}
{{- define "bleepstore.websiteHosts" -}}
{{- $names := list -}}
{{- range include "bleepstore.namesIn" (.Values.website).domain | fromJsonArray -}}{{- $names = append $names (printf "*.%s" .) -}}{{- end -}}
{{- toJson (concat $names (.Values.website).hosts) -}}
{{- end -}}

{{/* Takes (list $ hosts wildcard). Returns JSON: these hosts, or those in `domain` if there are none, with wildcards if requested. */}}
{{- define "bleepstore.hosts" -}}
{{- $names := list -}}
{{- range default (include "bleepstore.domains" (index . 0) | fromJsonArray) (index . 1) -}}
{{- $names = append $names . -}}
{{- if and (index $ 2) (not (hasPrefix "*." .)) -}}{{- $names = append $names (printf "*.%s" .) -}}{{- end -}}
{{- end -}}
{{- toJson (uniq $names) -}}
{{- end -}}
