{{/* Takes (list $ path). Returns the content of a file in the chart. */}}
{{- define "bleepstore.file" -}}
{{- $text := (index . 0).Files.Get (index . 1) -}}
{{- if not $text }}{{ fail (printf "%s is not in this chart" (index . 1)) }}{{ end -}}
{{- $text -}}
{{- end -}}

{{/* Takes (list $ monitor). Returns the settings for scraping each pod's metrics. */}}
{{- define "bleepstore.scrape" -}}
{{- $root := index . 0 -}}
{{- $monitor := index . 1 -}}
port: {{ include "bleepstore.metricsPort" $root }}
path: /metrics
scheme: {{ include "bleepstore.scheme" $root }}
interval: {{ $monitor.interval }}
{{- with $monitor.scrapeTimeout }}
scrapeTimeout: {{ . }}
{{- end }}
{{- if $root.Values.tls.enabled }}
tlsConfig:
  {{- toYaml $monitor.tlsConfig | nindent 2 }}
{{- end }}
{{- with $root.Values.metrics.existingSecret }}
authorization:
  type: Bearer
  credentials: {name: {{ . | quote }}, key: {{ $root.Values.metrics.tokenKey | quote }}}
{{- end }}
{{- with $monitor.metricRelabelings }}
metricRelabelings:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/*
The label matchers that select this release's targets. The Prometheus operator names a job after the Service or the
PodMonitor. Without a monitor the job is unknown, so the pods are selected by name.
*/}}
{{- define "bleepstore.targets" -}}
{{- $full := include "bleepstore.fullname" . -}}
namespace={{ .Release.Namespace | quote }},
{{- if .Values.metrics.serviceMonitor.enabled -}}
job={{ include "bleepstore.headless" . | quote }}
{{- else if .Values.metrics.podMonitor.enabled -}}
job="{{ default .Release.Namespace .Values.metrics.podMonitor.namespace }}/{{ $full }}"
{{- else -}}
pod=~"{{ $full }}-{{ ternary "[0-9]+" "[a-z0-9]+-[a-z0-9]{5}" (empty (include "bleepstore.isShared" .)) }}"
{{- end -}}
{{- end -}}

{{/* YAML: the groups of files/rules.yaml, limited to this release, and with links to the runbook if it has a URL. */}}
{{- define "bleepstore.ruleGroups" -}}
{{- $groups := (include "bleepstore.file" (list . "files/rules.yaml") | fromYaml).groups -}}
{{- if not $groups }}{{ fail "files/rules.yaml contains no rule groups" }}{{ end -}}
{{- $wanted := int (ternary .Values.autoscaling.minReplicas (include "bleepstore.replicas" .) .Values.autoscaling.enabled) -}}
{{- $scoped := printf "${1}{%s,${3}}" (include "bleepstore.targets" .) -}}
{{- range $group := $groups -}}
{{- $rules := list -}}
{{- range $rule := $group.rules -}}
{{- $expr := $rule.expr | replace "{job=\"bleepstore\"}" "" | replace "bleepstore:servers_wanted" (toString $wanted) -}}
{{- $_ := set $rule "expr" (regexReplaceAll `\b(bleepstore[_:][\w:]+|up\b)(\{([^}]*)\})?` $expr $scoped | replace ",}" "}") -}}
{{- if $rule.alert }}{{ $_ := set $rule.labels "release" $.Release.Name }}{{ end -}}
{{- if and $rule.alert $.Values.metrics.prometheusRule.runbookUrl -}}
{{- $_ := set $rule.annotations "runbook_url" (printf "%s#%s" $.Values.metrics.prometheusRule.runbookUrl (lower $rule.alert)) -}}
{{- end -}}
{{- /* A release that is scaled to zero is meant to have no server. */ -}}
{{- if or $wanted (ne (toString $rule.alert) "BleepStoreHasNoServer") }}{{ $rules = append $rules $rule }}{{ end -}}
{{- end -}}
{{- $_ := set $group "rules" $rules -}}
{{- end -}}
{{- toYaml $groups -}}
{{- end -}}
