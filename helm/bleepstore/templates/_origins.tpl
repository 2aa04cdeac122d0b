{{/* JSON: what the value `origins` adds to storage.origins ("settings"), and to the pod's env, volumes and volumeMounts. */}}
{{- define "bleepstore.origins" -}}
{{- $settings := dict -}}{{- $env := list -}}{{- $volumes := list -}}{{- $mounts := list -}}
{{- range $name, $origin := .Values.origins -}}
{{- if $origin -}}
{{- /* An origin's own name may be too long for a volume, and may have dots. */ -}}
{{- $id := sha256sum $name | trunc 12 -}}
{{- $kinds := keys (pick $origin "volume" "aws" "gcp" "azure") -}}
{{- if or (ne (len $kinds) 1) (and $origin.path (not $origin.volume)) -}}
{{- fail (printf "origins.%s: give exactly one of volume, aws, gcp and azure, and a path only with a volume" $name) -}}
{{- end -}}
{{- $kind := first $kinds -}}
{{- $entry := dict -}}{{- $volume := dict -}}{{- $mountPath := "" -}}
{{- range $key, $value := pick $origin "attachAs" "anonymous" "verifyEtags" "tags" "exclude" "includeBackups" "gateway" -}}
{{- $_ := set $entry (snakecase $key) $value -}}
{{- end -}}
{{- $isWritable := dig "writable" (default false $origin.gateway) $origin -}}
{{- if or $isWritable $origin.gateway -}}{{- $_ := set $entry "writable" $isWritable -}}{{- end -}}
{{- if eq $kind "volume" -}}
{{- $volume = deepCopy $origin.volume -}}
{{- /* The kubelet applies fsGroup even to a read-only mount, unless its source is read-only or a hostPath. */ -}}
{{- range omit $volume "hostPath" -}}{{- $_ := set . "readOnly" (not $isWritable) -}}{{- end -}}
{{- /* `path` is not a subPath, because the kubelet would create a missing one. */ -}}
{{- $mountPath = printf "/origins/%s" $name -}}
{{- $_ := merge $entry (dict "backend" "directory" "path" (printf "%s/%s" $mountPath (default "" $origin.path) | clean)) -}}
{{- else -}}
{{- $given := get $origin $kind -}}
{{- $section := include "bleepstore.serviceSection" $given | fromJson -}}
{{- if and $given.existingSecret (eq $kind "gcp") -}}
{{- $item := dict "key" (default "credentials.json" $given.credentialsKey) "path" "credentials.json" -}}
{{- $volume = dict "secret" (dict "secretName" $given.existingSecret "items" (list $item)) -}}
{{- $mountPath = printf "/etc/bleepstore/origins/%s" $name -}}
{{- $_ := set $section "credentials_file" (printf "%s/credentials.json" $mountPath) -}}
{{- else if $given.existingSecret -}}
{{- range ternary (list "accessKeyId" "secretAccessKey") (list "connectionString") (eq $kind "aws") -}}
{{- $variable := printf "ORIGIN_%s_%s" $id (snakecase .) | upper -}}
{{- $source := dict "name" $given.existingSecret "key" (default (kebabcase .) (get $given (printf "%sKey" .))) -}}
{{- $env = append $env (dict "name" $variable "valueFrom" (dict "secretKeyRef" $source)) -}}
{{- $_ := set $section (snakecase .) (printf "${%s}" $variable) -}}
{{- end -}}
{{- end -}}
{{- $_ := merge $entry (dict "backend" $kind $kind $section) -}}
{{- end -}}
{{- if $volume -}}
{{- $volumes = append $volumes (set $volume "name" (printf "origin-%s" $id)) -}}
{{- $mounts = append $mounts (dict "name" $volume.name "mountPath" $mountPath "readOnly" (not (and $isWritable (eq $kind "volume")))) -}}
{{- end -}}
{{- $_ := set $settings $name $entry -}}
{{- end -}}
{{- end -}}
{{- toJson (dict "settings" $settings "env" $env "volumes" $volumes "volumeMounts" $mounts) -}}
{{- end -}}

{{/* Takes (list $ field indent). Returns the origins' entries in a field of the pod, if any. */}}
{{- define "bleepstore.originEntries" -}}
{{- with index (include "bleepstore.origins" (index . 0) | fromJson) (index . 1) -}}
{{- toYaml . | nindent (index $ 2) -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkOrigins" -}}
{{- $isClosed := and .Values.networkPolicy.enabled (not (include "bleepstore.usesServices" .)) (not .Values.networkPolicy.egress) -}}
{{- $gateway := "" -}}
{{- range $name, $entry := (include "bleepstore.origins" . | fromJson).settings -}}
{{- if $entry.gateway -}}
{{- if $gateway -}}{{- fail (printf "origins: only one origin can be a gateway, not %s and %s" $gateway $name) -}}{{- end -}}
{{- if $entry.attach_as -}}{{- fail (printf "origins.%s: gateway and attachAs cannot be combined, because each folder is a bucket" $name) -}}{{- end -}}
{{- $gateway = $name -}}
{{- end -}}
{{- if $entry.writable -}}
{{- if and $entry.path (or (include "bleepstore.isCluster" $) (include "bleepstore.isShared" $)) -}}
{{- fail (printf "origins.%s: only a single pod can write to a volume, not a cluster or pods that share a database. Use `mode: embedded`, or `writable: false`" $name) -}}
{{- end -}}
{{- $given := get $.Values.origins $name -}}
{{- if and (or ($given.volume).persistentVolumeClaim ($given.volume).csi) ($.Values.podSecurityContext).fsGroup (not $given.allowFsGroup) -}}
{{- fail (printf "origins.%s: Kubernetes may give every file of this volume to the group %v, and let that group read and write it. To allow that, set origins.%s.allowFsGroup to true. Otherwise set podSecurityContext.fsGroup to null" $name $.Values.podSecurityContext.fsGroup $name) -}}
{{- end -}}
{{- if $entry.anonymous -}}{{- fail (printf "origins.%s: an anonymous origin cannot be writable. Give credentials, or set `writable: false`" $name) -}}{{- end -}}
{{- if eq (toString ($.Values.config.encryption).by_default) "true" -}}
{{- fail (printf "config.encryption.by_default: the origin %s is writable, and its objects are never encrypted. Remove one of the two values" $name) -}}
{{- end -}}
{{- end -}}
{{- if and $isClosed (not $entry.path) -}}
{{- fail (printf "origins.%s: networkPolicy prevents the server from reaching this origin. Allow its address and DNS in networkPolicy.egress" $name) -}}
{{- end -}}
{{- range $.Values.buckets -}}
{{- $follows := or (eq (toString .name) (default "" $entry.attach_as)) (and $entry.gateway $entry.writable) -}}
{{- if and $follows .trash (ne .trash "off") -}}
{{- fail (printf "buckets: %s follows the origin %s, so it cannot have a trash" .name $name) -}}
{{- end -}}
{{- if and $follows (or .versioning .objectlocking) -}}
{{- fail (printf "buckets: %s follows the origin %s, so it cannot be versioned or locked from the start" .name $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
