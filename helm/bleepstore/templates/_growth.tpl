{{/* How a release becomes a cluster, and changes its number of pods. See docs/operate/growing.md. */}}

{{/* YAML: the init containers for cluster.convert. Unlike the server's container, one has no probe to limit its time. */}}
{{- define "bleepstore.conversion" -}}
{{- if and (include "bleepstore.isCluster" .) .Values.cluster.convert -}}
{{- $server := include "bleepstore.container" . | fromYamlArray | first -}}
{{- $own := dict
  "name" "convert"
  "args" (concat (list "cluster" "init" "--if-needed") (default (list) .Values.extraArgs))
  "terminationMessagePolicy" "FallbackToLogsOnError" -}}
{{- toYaml (list (merge $own (pick $server "image" "imagePullPolicy" "env" "envFrom" "resources" "securityContext" "volumeMounts"))) -}}
{{- else -}}
[]
{{- end -}}
{{- end -}}

{{/* Takes (list $ settings), with the settings of a running release that is not a cluster, and is to become one. */}}
{{- define "bleepstore.checkConversion" -}}
{{- $root := index . 0 -}}{{- $was := index . 1 -}}
{{- if not (and (eq (toString ($was.metadata).engine) "sqlite") (eq (toString ($was.storage).backend) "local")) -}}
{{- fail "mode: only a release with the engine sqlite and the backend local can become a cluster. Install another release, and restore a backup there" -}}
{{- end -}}
{{- if not $root.Values.cluster.convert -}}
{{- fail "mode: this release's store must be converted to become a cluster, which cannot be undone. Make a backup, and set cluster.convert: true with replicas: 1" -}}
{{- end -}}
{{- /* Kubernetes would not restart the first pod before the others are ready, and they wait for it. */ -}}
{{- if ne (int (include "bleepstore.replicas" $root)) 1 -}}
{{- fail "replicas: convert the store with replicas: 1, and raise the value in the next upgrade" -}}
{{- end -}}
{{- if $root.Values.storage.tiered -}}
{{- fail "storage.tiered: convert the store first, and add the cold tier in a later upgrade" -}}
{{- end -}}
{{- if eq (toString (include "bleepstore.liveSpec" $root | fromJson).podManagementPolicy) "OrderedReady" -}}
{{- fail (printf "podManagementPolicy: a cluster needs Parallel, and Kubernetes cannot change this field. Run `kubectl --namespace %s delete statefulset %s --cascade=orphan`, and upgrade with only podManagementPolicy: Parallel. The pod keeps running. Then convert the store" $root.Release.Namespace (include "bleepstore.fullname" $root)) -}}
{{- end -}}
{{- end -}}

{{/* Refuses to remove a member of a cluster. A pod that has left is not ready. replicas: 0 only stops the cluster. */}}
{{- define "bleepstore.checkShrinking" -}}
{{- $replicas := int (include "bleepstore.replicas" .) -}}
{{- if $replicas -}}
{{- range untilStep (sub (int (include "bleepstore.liveSpec" . | fromJson).replicas) 1 | int) (sub $replicas 1 | int) -1 -}}
{{- $pod := printf "%s-%d" (include "bleepstore.fullname" $) . -}}
{{- range dig "status" "conditions" (list) (lookup "v1" "Pod" $.Release.Namespace $pod) -}}
{{- if and (eq .type "Ready") (eq .status "True") -}}
{{- fail (printf "replicas: %s is a member of the cluster, which needs its data and its vote. Run `bleepstore cluster leave %s` in the first pod, and wait until %s is no longer ready" $pod $pod $pod) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
