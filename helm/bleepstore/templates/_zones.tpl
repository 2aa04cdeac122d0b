{{/*
cluster.zones. When Kubernetes assigns a pod to a machine, its admission plug-in PodTopologyLabels copies this label from
the machine to the pod. The pod reads it through the downward API, and so needs no permissions.
*/}}
{{- define "bleepstore.zoneLabel" -}}topology.kubernetes.io/zone{{- end -}}

{{- define "bleepstore.hasZones" -}}{{- if and (include "bleepstore.isCluster" .) (.Values.cluster).zones -}}true{{- end -}}{{- end -}}

{{- define "bleepstore.zoneVariable" -}}
- name: BLEEPSTORE_CLUSTER_ZONE
  valueFrom:
    fieldRef: {fieldPath: "metadata.labels['{{ include "bleepstore.zoneLabel" . }}']"}
{{- end -}}

{{/* An init container. A missing label gives an empty variable, with which the server would start without a zone. */}}
{{- define "bleepstore.zoneCheck" -}}
- name: zone
  image: {{ include "bleepstore.image" . | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  command:
    - python
    - -c
    - import os, sys; os.environ.get("BLEEPSTORE_CLUSTER_ZONE") or sys.exit(sys.argv[1])
    - >-
      cluster.zones: this pod has no label {{ include "bleepstore.zoneLabel" . }}. Its machine needs that label, and
      Kubernetes needs the feature gate PodTopologyLabelsAdmission, which is on by default from 1.35. Correct that and
      delete the pod, or turn cluster.zones off.
  env:
    {{- include "bleepstore.zoneVariable" . | nindent 4 }}
  terminationMessagePolicy: FallbackToLogsOnError
  {{- with .Values.resources }}
  resources: {{ toJson . }}
  {{- end }}
  {{- with include "bleepstore.securityContext" .Values.containerSecurityContext }}
  securityContext:
    {{- . | nindent 4 }}
  {{- end }}
{{- end -}}

{{/*
JSON: `topologySpreadConstraints`, with one for the zones unless it has one. That one honours taints and has no
minDomains, because a lost zone would otherwise count as empty, and keep pods from restarting in the other zones.
*/}}
{{- define "bleepstore.spreadConstraints" -}}
{{- $all := default (list) .Values.topologySpreadConstraints -}}
{{- $label := include "bleepstore.zoneLabel" . -}}
{{- $isNeeded := include "bleepstore.hasZones" . -}}
{{- range $all }}{{ if eq (toString .topologyKey) $label }}{{ $isNeeded = "" }}{{ end }}{{ end -}}
{{- if $isNeeded -}}
{{- $all = append $all (dict "topologyKey" $label "maxSkew" 1 "whenUnsatisfiable" "DoNotSchedule" "nodeTaintsPolicy" "Honor") -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{- define "bleepstore.checkZones" -}}
{{- if semverCompare "<1.33.0-0" .Capabilities.KubeVersion.Version -}}
{{- fail (printf "cluster.zones: Kubernetes %s cannot tell a pod its zone. Upgrade to 1.35, or give each pod another zone with cluster.topologyKey" .Capabilities.KubeVersion.Version) -}}
{{- end -}}
{{- range $name, $labels := pick .Values "podLabels" "commonLabels" -}}
{{- if hasKey $labels (include "bleepstore.zoneLabel" $) -}}
{{- fail (printf "%s: remove %s, or a pod could report a zone in which it does not run" $name (include "bleepstore.zoneLabel" $)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
