{{/* Helpers for check.yaml, which tries the new values while the old pods still serve. */}}

{{/* "true" if image.tag names a release that has neither `config check-upgrade` nor a state file's `manager`. */}}
{{- define "bleepstore.hasOldImage" -}}
{{- with regexFind `^\d+\.\d+\.\d+` (toString .Values.image.tag) -}}{{- if semverCompare "<0.37.0" . -}}true{{- end -}}{{- end -}}
{{- end -}}

{{/* JSON: the files of the chart's own ConfigMaps and Secrets, in Base64, by "KIND/NAME" and key. */}}
{{- define "bleepstore.ownFiles" -}}
{{- $all := dict -}}
{{- range list "config" "secrets" "identities" -}}
{{- range include (printf "%s/%s.yaml" $.Template.BasePath .) $ | splitList "\n---\n" -}}
{{- $object := fromYaml . -}}
{{- with $object.data -}}
{{- $files := dict -}}
{{- range $key, $text := . }}{{ $_ := set $files $key (ternary $text (b64enc $text) (eq $object.kind "Secret")) }}{{ end -}}
{{- $_ := set $all (printf "%s/%s" $object.kind $object.metadata.name) $files -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* YAML: the spec of the server's pod, with the state file even if a Job applies it. */}}
{{- define "bleepstore.podWithState" -}}
{{- $spec := (include "bleepstore.pod" . | fromYaml).spec -}}
{{- if not (include "bleepstore.mountsState" .) -}}
{{- $sources := include "bleepstore.stateSources" . | fromYamlArray -}}
{{- $_ := set $spec "volumes" (append $spec.volumes (dict "name" "identities" "projected" (dict "sources" $sources))) -}}
{{- $server := first $spec.containers -}}
{{- $mount := dict "name" "identities" "mountPath" "/etc/bleepstore/identities" "readOnly" true -}}
{{- $_ := set $server "volumeMounts" (append $server.volumeMounts $mount) -}}
{{- end -}}
{{- toYaml $spec -}}
{{- end -}}

{{/* Takes a pod's spec. Returns JSON: the objects without which it cannot start, each with kind, name and keys. */}}
{{- define "bleepstore.references" -}}
{{- $found := list (list "ServiceAccount" (dict "name" .serviceAccountName)) -}}
{{- range .volumes -}}
{{- range prepend (default (list) (.projected).sources) . -}}
{{- $found = concat $found (list (list "Secret" .secret) (list "ConfigMap" .configMap) (list "PersistentVolumeClaim" .persistentVolumeClaim)) -}}
{{- end -}}
{{- end -}}
{{- range concat .containers (default (list) .initContainers) -}}
{{- range concat (default (list) .env) (default (list) .envFrom) -}}
{{- $found = concat $found (list (list "Secret" (default .secretRef (.valueFrom).secretKeyRef)) (list "ConfigMap" (default .configMapRef (.valueFrom).configMapKeyRef))) -}}
{{- end -}}
{{- end -}}
{{- $all := list -}}
{{- range $found -}}
{{- $source := last . -}}
{{- if and $source (not $source.optional) -}}
{{- $keys := compact (list $source.key) -}}
{{- range $source.items }}{{ $keys = append $keys .key }}{{ end -}}
{{- $all = append $all (dict "kind" (first .) "name" (coalesce $source.name $source.secretName $source.claimName) "keys" $keys) -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/*
Fails if an upgrade needs an object that does not exist. If the upgrade itself may create that object, this returns what
is missing instead.
*/}}
{{- define "bleepstore.missingObject" -}}
{{- if and .Release.IsUpgrade (include "bleepstore.seesKubernetes" .) -}}
{{- $own := include "bleepstore.ownFiles" . | fromJson -}}
{{- if .Values.serviceAccount.create }}{{ $_ := set $own (printf "ServiceAccount/%s" (include "bleepstore.serviceAccount" .)) true }}{{ end -}}
{{- $extra := include (print .Template.BasePath "/extra.yaml") . -}}
{{- $live := include "bleepstore.liveSpec" . -}}
{{- $missing := "" -}}
{{- range include "bleepstore.podWithState" . | fromYaml | include "bleepstore.references" | fromJsonArray -}}
{{- /* Whoever upgrades may lack the right to read accounts and claims, so only new ones are looked up. */ -}}
{{- $isInUse := and (not (has .kind (list "Secret" "ConfigMap"))) (or (eq .name "default") (contains (printf "Name\":%q" .name) $live)) -}}
{{- if not (or $isInUse (hasKey $own (printf "%s/%s" .kind .name))) -}}
{{- $object := lookup "v1" .kind $.Release.Namespace .name -}}
{{- $about := printf "the %s %s" .kind .name -}}
{{- $problem := ternary (printf "%s does not exist" $about) "" (empty $object) -}}
{{- range .keys -}}
{{- if not (or $problem (hasKey (default (dict) $object.data) .) (hasKey (default (dict) $object.binaryData) .)) -}}
{{- $problem = printf "%s has no entry %s" $about . -}}
{{- end -}}
{{- end -}}
{{- $isIssued := and $.Values.certificate.enabled (eq .name (include "bleepstore.certificateSecret" $)) -}}
{{- if and $problem $.Chart.IsRoot (not $isIssued) (not (contains .name $extra)) -}}
{{- fail (printf "%s. Create it or correct the values. Nothing was changed. To upgrade anyway, set upgradeCheck.enabled=false" $problem) -}}
{{- end -}}
{{- $missing = default $problem $missing -}}
{{- end -}}
{{- end -}}
{{- $missing -}}
{{- end -}}
{{- end -}}

{{/* Why the check can try only the image, or "". */}}
{{- define "bleepstore.whyImageOnly" -}}
{{- $why := include "bleepstore.missingObject" . -}}
{{- if include "bleepstore.hasOldImage" . }}{{ $why = "the image is older than 0.37" }}{{ end -}}
{{- /* The files of backups and of the audit log are only written. */ -}}
{{- $settings := toJson (list (omit .Values.config "backup" "observability") (pick .Values "state" "extraEnv" "extraArgs")) -}}
{{- range $volume := .Values.extraVolumes -}}
{{- range $.Values.extraVolumeMounts -}}
{{- if and (eq .name $volume.name) (not (include "bleepstore.isPortable" $volume)) (contains .mountPath $settings) -}}
{{- $why = printf "the settings name files on the volume %s, which only the server can mount" .name -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $why -}}
{{- end -}}

{{/* Takes a volume. Returns "true" if it has the same files in a second pod, on any machine. */}}
{{- define "bleepstore.isPortable" -}}{{- if or .secret .configMap .projected .downwardAPI .csi .image -}}true{{- end -}}{{- end -}}

{{/*
JSON: the env, envFrom, volumeMounts and volumes of the server for the check, and the `data` of the check's Secret. That
Secret stands in for the chart's own objects, which still have the old content. Other volumes of the server are empty.

Without access to Kubernetes, the check may run before the first installation, so it must start without any Secret.
*/}}
{{- define "bleepstore.checkInputs" -}}
{{- $name := printf "%s-check" (include "bleepstore.fullname" .) -}}
{{- $spec := include "bleepstore.podWithState" . | fromYaml -}}
{{- $server := first $spec.containers -}}
{{- $own := include "bleepstore.ownFiles" . | fromJson -}}
{{- $data := dict -}}{{- $given := dict -}}{{- $volumes := list -}}{{- $sources := list -}}
{{- range $spec.volumes -}}
{{- if eq .name "config" -}}{{- $_ := set . "projected" (dict "sources" (list (pick . "configMap"))) -}}{{- $_ := unset . "configMap" -}}{{- end -}}
{{- if include "bleepstore.isPortable" . }}{{ $_ := set $given .name . }}{{ end -}}
{{- $sources = concat $sources (list .secret .configMap) -}}
{{- range $source := (.projected).sources -}}
{{- $old := default (dict) (default .secret .configMap) -}}
{{- with get $own (printf "%s/%v" (ternary "Secret" "ConfigMap" (empty .configMap)) $old.name) -}}
{{- $items := list -}}
{{- range $key, $text := . -}}
{{- $copy := printf "%s.%s" $old.name $key -}}
{{- $_ := set $data $copy $text -}}
{{- if not $old.items }}{{ $items = append $items (dict "key" $copy "path" $key) }}{{ end -}}
{{- range $old.items }}{{ if eq .key $key }}{{ $items = append $items (dict "key" $copy "path" .path) }}{{ end }}{{ end -}}
{{- end -}}
{{- $_ := set (unset $source "configMap") "secret" (dict "name" $name "items" $items) -}}
{{- else -}}
{{- $sources = append $sources $old -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range $server.volumeMounts -}}
{{- $volumes = append $volumes (default (dict "name" .name "emptyDir" (dict)) (get $given .name)) -}}
{{- end -}}
{{- range concat $server.env (default (list) $server.envFrom) -}}
{{- if eq (toString .name) "BLEEPSTORE_CLUSTER_NODE_ID" -}}
{{- $_ := set (unset . "valueFrom") "value" (printf "%s-0" (include "bleepstore.fullname" $)) -}}
{{- end -}}
{{- $sources = concat $sources (list .secretRef .configMapRef (.valueFrom).secretKeyRef (.valueFrom).configMapKeyRef) -}}
{{- end -}}
{{- if not (include "bleepstore.seesKubernetes" .) -}}
{{- range compact $sources }}{{ $_ := set . "optional" true }}{{ end -}}
{{- end -}}
{{- dict "data" $data "volumes" (uniq $volumes) "container" (pick $server "env" "envFrom" "volumeMounts") | toJson -}}
{{- end -}}
