{{/* What depends on the objects that exist already. `helm template` and Argo CD see none of them. */}}

{{/* "true" if Helm can query Kubernetes, which then returns a list object even for a namespace that does not exist. */}}
{{- define "bleepstore.seesKubernetes" -}}{{- if lookup "v1" "Service" .Release.Namespace "" -}}true{{- end -}}{{- end -}}

{{/* JSON: the spec of the release's StatefulSet, or {}. */}}
{{- define "bleepstore.liveSpec" -}}
{{- dig "spec" (dict) (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "bleepstore.fullname" .)) | toJson -}}
{{- end -}}

{{/*
With OrderedReady, Kubernetes never replaces a pod that is not ready, even in a rollback, and a cluster's first node would
wait for the others for ever. The field is immutable, so a single pod gets Parallel only if it is known to be new.
*/}}
{{- define "bleepstore.podManagementPolicy" -}}
{{- if include "bleepstore.isCluster" . -}}
Parallel
{{- else -}}
{{- $new := ternary "OrderedReady" "Parallel" (empty (include "bleepstore.seesKubernetes" .)) -}}
{{- coalesce .Values.podManagementPolicy (include "bleepstore.liveSpec" . | fromJson).podManagementPolicy $new -}}
{{- end -}}
{{- end -}}

{{/* Rejects an upgrade that Kubernetes would reject halfway, after Helm has replaced the ConfigMap and the Secrets. */}}
{{- define "bleepstore.checkUpgrade" -}}
{{- $name := include "bleepstore.fullname" . -}}
{{- $isGuarded := and (or (include "bleepstore.hasClaim" .) (include "bleepstore.isShared" .)) (ne (toString (.Values.upgradeCheck).enabled) "false") -}}
{{- if $isGuarded }}{{ include "bleepstore.checkSameVolume" . }}{{ end -}}
{{- with dig "data" "bleepstore.yaml" "" (lookup "v1" "ConfigMap" .Release.Namespace $name) | fromYaml -}}
{{- $wasCluster := not (empty (.cluster).peers) -}}
{{- if not (include "bleepstore.isCluster" $) -}}
{{- if $wasCluster -}}
{{- fail "mode: a release cannot stop being a cluster. Install another release, and restore a backup there. If a conversion has failed, run `helm rollback`" -}}
{{- end -}}
{{- else if $wasCluster -}}
{{- include "bleepstore.checkShrinking" $ -}}
{{- else -}}
{{- include "bleepstore.checkConversion" (list $ .) -}}
{{- end -}}
{{- if and $isGuarded (eq $wasCluster (ne (include "bleepstore.isCluster" $) "")) }}{{ include "bleepstore.checkSameFormat" (list $ .) }}{{ end -}}
{{- if and $wasCluster $.Values.storage.tiered (ne .storage.backend "tiered") -}}
{{- $tiered := dig "storage" "tiered" (dict) $.Values.config -}}
{{- if or (not ($tiered.hot).max_bytes) (eq (toString $tiered.ack) "cold") -}}
{{- fail "storage.tiered: writes could fail until the cluster's data is uploaded. For this upgrade, set config.storage.tiered.hot.max_bytes above the size of the store, and leave out ack: cold" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $address := dig "spec" "clusterIP" "" (lookup "v1" "Service" .Release.Namespace $name) -}}
{{- if and $address .Values.service.clusterIP (ne $address .Values.service.clusterIP) -}}
{{- fail (printf "service.clusterIP: Kubernetes cannot change it from %s. Delete the Service %s first" $address $name) -}}
{{- end -}}
{{- $live := include "bleepstore.liveSpec" . | fromJson -}}
{{- if and $live (not (include "bleepstore.isShared" .)) -}}
{{- $spec := dict
  "podManagementPolicy" (include "bleepstore.podManagementPolicy" .)
  "selector" (dict "matchLabels" (include "bleepstore.selector" (list . "server") | fromYaml)) -}}
{{- if and .Values.persistence.enabled (not .Values.persistence.existingClaim) -}}
{{- $spec = merge $spec (include "bleepstore.claim" . | fromYaml) -}}
{{- end -}}
{{- $wanted := include "bleepstore.immutables" $spec | fromJson -}}
{{- range $value, $found := include "bleepstore.immutables" $live | fromJson -}}
{{- if and (hasKey $wanted $value) (ne (toJson $found) (toJson (index $wanted $value))) -}}
{{- fail (printf "%s: Kubernetes cannot change this in a StatefulSet, from %s to %s. Keep the value, or see \"Values that cannot change\" in the chart's README" $value (toJson $found) (toJson (index $wanted $value))) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes (list value old new consequence). Fails if the value changes. */}}
{{- define "bleepstore.keepValue" -}}
{{- if ne (index . 1) (index . 2) -}}
{{- fail (printf "%s: after a change from %q to %q, %s. Nothing was changed. If you have moved the data yourself, set upgradeCheck.enabled=false for this upgrade" (index . 0) (index . 1) (index . 2) (index . 3)) -}}
{{- end -}}
{{- end -}}

{{/* Rejects a new name or subPath, with which a pod would find no data and begin an empty store. */}}
{{- define "bleepstore.checkSameVolume" -}}
{{- $empty := "the release would serve a new, empty store" -}}
{{- $live := include "bleepstore.liveSpec" . | fromJson -}}
{{- range dig "template" "spec" "containers" (list) $live -}}
{{- if eq .name "bleepstore" -}}
{{- range .volumeMounts -}}
{{- if and (eq .name "data") (eq .mountPath "/data") -}}
{{- include "bleepstore.keepValue" (list "persistence.subPath" (clean (default "." .subPath)) (clean (default "." $.Values.persistence.subPath)) $empty) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if and (not $live) .Release.IsUpgrade (include "bleepstore.hasClaim" .) (not .Values.persistence.existingClaim) -}}
{{- range (lookup "v1" "Service" .Release.Namespace "").items -}}
{{- $labels := default (dict) .metadata.labels -}}
{{- $isOurs := regexMatch (printf `^%s-\d+\.\d+\.` $.Chart.Name) (get $labels "helm.sh/chart") -}}
{{- if and $isOurs (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (hasSuffix "-headless" .metadata.name) -}}
{{- include "bleepstore.keepValue" (list "nameOverride, fullnameOverride" (trimSuffix "-headless" .metadata.name) (include "bleepstore.fullname" $) $empty) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes (list $ settings), with the running release's settings. A cold tier may be added or removed. */}}
{{- define "bleepstore.checkSameFormat" -}}
{{- $was := index . 1 -}}{{- $new := include "bleepstore.config" (index . 0) | fromYaml -}}
{{- $why := "the server would not find the store's data, and would not start" -}}
{{- if ne $was.metadata.engine "memory" -}}
{{- include "bleepstore.keepValue" (list "metadata.engine" $was.metadata.engine $new.metadata.engine $why) -}}
{{- if not (or (has $was.storage.backend (list "memory" "tiered")) (eq $new.storage.backend "tiered")) -}}
{{- include "bleepstore.keepValue" (list "storage.backend" $was.storage.backend $new.storage.backend $why) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes a StatefulSet's spec. Returns JSON: its immutable fields, under the names of the values that set them. */}}
{{- define "bleepstore.immutables" -}}
{{- $fields := dict
  "podManagementPolicy" .podManagementPolicy
  "nameOverride" (index .selector.matchLabels "app.kubernetes.io/name")
  "persistence.enabled, persistence.existingClaim" (ternary "no claim of its own" "a claim of its own" (empty .volumeClaimTemplates)) -}}
{{- range .volumeClaimTemplates -}}
{{- $_ := set $fields "persistence.size" (printf "%s bytes" (include "bleepstore.bytes" .spec.resources.requests.storage)) -}}
{{- $_ := set $fields "persistence.storageClass" .spec.storageClassName -}}
{{- $_ := set $fields "persistence.accessModes" .spec.accessModes -}}
{{- $_ := set $fields "persistence.selector" (compact (list (.spec.selector).matchLabels (.spec.selector).matchExpressions)) -}}
{{- $_ := set $fields "persistence.labels" .metadata.labels -}}
{{- $_ := set $fields "persistence.annotations" .metadata.annotations -}}
{{- end -}}
{{- toJson $fields -}}
{{- end -}}

{{/* Takes a quantity such as 1.5Gi, which Kubernetes stores as 1536Mi. Returns the number of bytes. */}}
{{- define "bleepstore.bytes" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) -}}
{{- mulf (trimSuffix $unit (toString .)) (get $units $unit) | int64 -}}
{{- end -}}
