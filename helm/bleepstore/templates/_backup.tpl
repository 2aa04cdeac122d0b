{{/* JSON: what the value `backup` adds to the settings ("settings"), and to the pod's env, volumes and volumeMounts. */}}
{{- define "bleepstore.backup" -}}
{{- $all := dict -}}
{{- with .Values.backup -}}
{{- if or .repository .existingClaim -}}
{{- $settings := dict "repository" (default "/backup" .repository) "metadata_only" (not (empty .metadataOnly)) -}}
{{- with .endpointUrl }}{{ $_ := set $settings "endpoint_url" . }}{{ end -}}
{{- with .everyHours }}{{ $_ := set $settings "every_s" (mul 3600 .) }}{{ end -}}
{{- if hasKey . "keep" }}{{ $_ := set $settings "keep" (int .keep) }}{{ end -}}
{{- $_ := set $all "settings" $settings -}}
{{- with .existingClaim -}}
{{- $_ := set $all "volumes" (list (dict "name" "scheduled-backups" "persistentVolumeClaim" (dict "claimName" .))) -}}
{{- $_ := set $all "volumeMounts" (list (dict "name" "scheduled-backups" "mountPath" "/backup")) -}}
{{- end -}}
{{- if .existingSecret -}}
{{- $env := list -}}
{{- range $key := list "accessKeyId" "secretAccessKey" -}}
{{- $source := dict "name" $.Values.backup.existingSecret "key" (default (kebabcase $key) (get $.Values.backup (printf "%sKey" $key))) -}}
{{- $env = append $env (dict "name" (printf "AWS_%s" (snakecase $key) | upper) "valueFrom" (dict "secretKeyRef" $source)) -}}
{{- end -}}
{{- $_ := set $all "env" $env -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* Takes (list $ field indent). Returns the backup's entries in a field of the pod, if any. */}}
{{- define "bleepstore.backupEntries" -}}
{{- with index (include "bleepstore.backup" (index . 0) | fromJson) (index . 1) -}}
{{- toYaml . | nindent (index $ 2) -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkBackup" -}}
{{- with (include "bleepstore.backup" . | fromJson).settings -}}
{{- $backup := $.Values.backup -}}
{{- $engine := include "bleepstore.engine" $ -}}
{{- if or (not (has $engine (list "sqlite" "raft" "postgres"))) (eq $.Values.storage.backend "memory") -}}
{{- fail "backup: backups need the metadata engine sqlite, raft or postgres, and a storage backend other than memory" -}}
{{- end -}}
{{- if and $backup.existingClaim (not (hasPrefix "/backup/" (printf "%s/" .repository))) -}}
{{- fail "backup.repository: backup.existingClaim is mounted at /backup. Name a directory below it, or leave the repository empty" -}}
{{- end -}}
{{- $isClosed := and $.Values.networkPolicy.enabled (not (include "bleepstore.usesServices" $)) (not $.Values.networkPolicy.egress) -}}
{{- if and $isClosed (hasPrefix "s3://" .repository) -}}
{{- fail "backup.repository: networkPolicy prevents the server from reaching this bucket. Allow its address and DNS in networkPolicy.egress" -}}
{{- end -}}
{{- if and $backup.existingSecret (eq $.Values.storage.backend "aws") (not $.Values.storage.aws.existingSecret) -}}
{{- fail "backup.existingSecret: the storage backend would use these keys instead of the pod's role. Give that role access to the repository, or set storage.aws.existingSecret too" -}}
{{- end -}}
{{- end -}}
{{- end -}}
