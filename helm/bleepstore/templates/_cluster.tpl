{{/* "true" if the pods are the nodes of a cluster. */}}
{{- define "bleepstore.isCluster" -}}{{- if eq .Values.mode "cluster" -}}true{{- end -}}{{- end -}}

{{/* The engine and the backend that the server uses. A cluster replaces the defaults, which suit only one pod. */}}
{{- define "bleepstore.engine" -}}
{{- ternary "raft" .Values.metadata.engine (and (eq .Values.mode "cluster") (eq .Values.metadata.engine "sqlite")) -}}
{{- end -}}
{{- define "bleepstore.backend" -}}
{{- ternary (ternary "erasure" "tiered" (empty .Values.storage.tiered)) .Values.storage.backend (eq .Values.mode "cluster") -}}
{{- end -}}

{{/* "true" if each pod runs rqlited. */}}
{{- define "bleepstore.runsRqlite" -}}
{{- if and (include "bleepstore.isCluster" .) (eq (include "bleepstore.engine" .) "raft") (not (dig "metadata" "raft" "urls" "" .Values.config)) -}}true{{- end -}}
{{- end -}}

{{/* JSON: the ports that only other nodes use, by name. rqlite takes the two ports after the node's own. */}}
{{- define "bleepstore.nodePorts" -}}
{{- $ports := dict -}}
{{- if include "bleepstore.isCluster" . }}{{ $ports = dict "peer" 9300 }}{{ end -}}
{{- if include "bleepstore.runsRqlite" . }}{{ $ports = merge $ports (dict "rqlite" 9301 "raft" 9302) }}{{ end -}}
{{- toJson $ports -}}
{{- end -}}

{{/* Takes (list $ pod). Returns the address of the pod with this name, which stays the same when the pod moves. */}}
{{- define "bleepstore.nodeAddress" -}}
{{- $root := index . 0 -}}
{{ index . 1 }}.{{ include "bleepstore.headless" $root }}.{{ $root.Release.Namespace }}.svc:9300
{{- end -}}

{{/* JSON: the `cluster` section of bleepstore.yaml. The pod's name and address are in its environment. */}}
{{- define "bleepstore.clusterSettings" -}}
{{- $peers := list -}}
{{- range until (default 3 (int (include "bleepstore.replicas" .))) -}}
{{- $peers = append $peers (include "bleepstore.nodeAddress" (list $ (printf "%s-%d" (include "bleepstore.fullname" $) .))) -}}
{{- end -}}
{{- toJson (dict
  "peers" $peers
  "bind_addr" (printf "%s:9300" (include "bleepstore.bindHost" .))
  "secret_file" "/etc/bleepstore/auth/cluster-secret") -}}
{{- end -}}

{{/*
The settings whose change restarts the pods. Only a node without data needs cluster.peers, so a change of `replicas`
restarts no other node.
*/}}
{{- define "bleepstore.restartingConfig" -}}
{{- if include "bleepstore.isCluster" . -}}
{{- $config := include "bleepstore.config" . | fromYaml -}}
{{- $_ := unset $config.cluster "peers" -}}
{{- toYaml $config -}}
{{- else -}}
{{- include "bleepstore.config" . -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.clusterSecret" -}}
{{- default (printf "%s-cluster" (include "bleepstore.fullname" .)) .Values.cluster.existingSecret -}}
{{- end -}}

{{/* JSON: `affinity`, with an added rule that keeps the nodes of a cluster apart. */}}
{{- define "bleepstore.affinity" -}}
{{- $affinity := deepCopy (default (dict) .Values.affinity) -}}
{{- if and (include "bleepstore.isCluster" .) (ne .Values.cluster.antiAffinity "none") -}}
{{- $labels := include "bleepstore.selector" (list . "server") | fromYaml -}}
{{- $rule := dict "topologyKey" .Values.cluster.topologyKey "labelSelector" (dict "matchLabels" $labels) -}}
{{- if eq .Values.cluster.antiAffinity "preferred" }}{{ $rule = dict "weight" 100 "podAffinityTerm" $rule }}{{ end -}}
{{- $kind := printf "%sDuringSchedulingIgnoredDuringExecution" .Values.cluster.antiAffinity -}}
{{- $anti := default (dict) $affinity.podAntiAffinity -}}
{{- $_ := set $affinity "podAntiAffinity" (set $anti $kind (append (default (list) (get $anti $kind)) $rule)) -}}
{{- end -}}
{{- toJson $affinity -}}
{{- end -}}

{{- define "bleepstore.checkCluster" -}}
{{- if not .Values.cluster -}}
{{- fail "mode: cluster needs the chart's defaults for `cluster`. Use --reset-then-reuse-values instead of --reuse-values" -}}
{{- end -}}
{{- $engine := include "bleepstore.engine" . -}}
{{- if not (or (has $engine (include "bleepstore.sharedEngines" . | fromJsonArray)) .Values.metadata.plugin.shared) -}}
{{- fail (printf "metadata.engine: the nodes of a cluster cannot share the engine %s. Leave the value out, or choose postgres" $engine) -}}
{{- end -}}
{{- if eq (int (include "bleepstore.replicas" .)) 2 -}}
{{- fail "replicas: a cluster of two pods stops if either does. Set replicas: 1, or 3 or more" -}}
{{- end -}}
{{- if and .Values.cluster.convert (not (include "bleepstore.runsRqlite" .)) -}}
{{- fail "cluster.convert: a store can be converted only to the cluster's own metadata engine. For another, install another release, and restore a backup there" -}}
{{- end -}}
{{- if eq (toString .Values.podManagementPolicy) "OrderedReady" -}}
{{- fail "podManagementPolicy: no node of a cluster is ready until the others run. Leave the value out" -}}
{{- end -}}
{{- if .Values.autoscaling.enabled -}}
{{- fail "autoscaling.enabled: a cluster's pods hold data, and must be removed with `bleepstore cluster leave`" -}}
{{- end -}}
{{- if .Values.storage.tiered -}}
{{- include "bleepstore.checkTieredCluster" . -}}
{{- else if not (has .Values.storage.backend (append (include "bleepstore.clusterStorages" . | fromJsonArray) "local")) -}}
{{- fail (printf "storage.backend: a cluster stores objects on its pods' volumes, and cannot use %s. Leave the value out, or name a storage service and set storage.tiered: true" .Values.storage.backend) -}}
{{- end -}}
{{- with .Values.persistence -}}
{{- if not .enabled }}{{ fail "persistence.enabled: a cluster's pods need volumes, because a node that restarts without its data cannot rejoin by itself" }}{{ end -}}
{{- if .existingClaim }}{{ fail "persistence.existingClaim: each pod of a cluster needs a claim of its own. Leave the value out" }}{{ end -}}
{{- if eq .retention.whenScaled "Delete" }}{{ fail "persistence.retention.whenScaled: with Delete, lowering replicas would destroy the data of nodes that have not left the cluster. Set it to Retain" }}{{ end -}}
{{- end -}}
{{- with .Values.podDisruptionBudget -}}
{{- if or (not (kindIs "invalid" .minAvailable)) (not (has (toString .maxUnavailable) (list "0" "1"))) -}}
{{- fail "podDisruptionBudget: only one pod of a cluster may be stopped at a time. Leave out minAvailable, and set maxUnavailable to 1 or 0" -}}
{{- end -}}
{{- end -}}
{{- range $name := list "metrics" "console" "admin" "website" "grpc" -}}
{{- $section := index $.Values $name -}}
{{- if has (int ($section).port) (list 9300 9301 9302) -}}
{{- fail (printf "%s.port: the nodes of a cluster use the ports 9300 to 9302. Choose another port" $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkTieredCluster" -}}
{{- $remote := include "bleepstore.remoteStorages" . | fromJsonArray -}}
{{- if not (or (has .Values.storage.backend $remote) (include "bleepstore.coldDirectory" .)) -}}
{{- fail (printf "storage.tiered: set storage.backend to the cold tier's service (%s), or set config.storage.tiered.directory" (join ", " $remote)) -}}
{{- end -}}
{{- if ne (include "bleepstore.engine" .) "raft" -}}
{{- fail (printf "storage.tiered: a tiered cluster keeps its log in Raft, so it cannot use metadata.engine: %s" .Values.metadata.engine) -}}
{{- end -}}
{{- if dig "storage" "tiered" "auto_rebuild" false .Values.config -}}
{{- fail "config.storage.tiered.auto_rebuild: a cluster's empty pod gets its data from the other pods, so leave the value out. If all volumes are lost, run `bleepstore tier rebuild`" -}}
{{- end -}}
{{- end -}}

{{/* The number of pods. A cluster has only one, and so no redundancy, only if the values say so. */}}
{{- define "bleepstore.replicas" -}}
{{- if kindIs "invalid" .Values.replicas }}{{ ternary 3 1 (eq .Values.mode "cluster") }}{{ else }}{{ int .Values.replicas }}{{ end -}}
{{- end -}}
