{{/* Helpers for the administration API, and for the state file in identities.yaml. */}}

{{/* "true" if there are policies, users with a policy or service accounts. The server keeps these in its metadata. */}}
{{- define "bleepstore.hasIdentities" -}}
{{- $found := or .Values.policies .Values.svcaccts -}}
{{- range .Values.users -}}{{- if .policy -}}{{- $found = true -}}{{- end -}}{{- end -}}
{{- if $found -}}true{{- end -}}
{{- end -}}

{{- define "bleepstore.hasState" -}}
{{- $found := or .Values.state (include "bleepstore.hasIdentities" .) -}}
{{- range .Values.buckets -}}{{- if hasKey . "trash" -}}{{- $found = true -}}{{- end -}}{{- end -}}
{{- if $found -}}true{{- end -}}
{{- end -}}

{{/* JSON: the names of the environment variables that `state` uses. */}}
{{- define "bleepstore.stateVariables" -}}
{{- $names := list -}}
{{- range regexFindAll `\$\{[A-Z_][A-Z0-9_]*[-:?+=}]` (toJson .Values.state) -1 -}}
{{- $names = append $names (regexFind `[A-Z0-9_]+` .) -}}
{{- end -}}
{{- toJson $names -}}
{{- end -}}

{{/* "true" if a Job applies the state file. By default it does, unless it would lack something that the server has. */}}
{{- define "bleepstore.usesJob" -}}
{{- $usesJob := (.Values.identitiesJob).enabled -}}
{{- if kindIs "invalid" $usesJob -}}
{{- $variables := include "bleepstore.stateVariables" . | fromJsonArray -}}
{{- range .Values.extraEnv -}}
{{- if not (contains "$(" (toString .value)) }}{{ $variables = without $variables .name }}{{ end -}}
{{- end -}}
{{- $needsFiles := regexMatch `"(seed|secret_key_file)":"` (toJson .Values.state) -}}
{{- $isLockedOut := and .Values.tls.clientCaSecret (not .Values.tls.clientCertSecret) -}}
{{- $isOpen := not (dig "auth" "enabled" true .Values.config) -}}
{{- $usesJob = not (or $variables $needsFiles $isLockedOut $isOpen (include "bleepstore.hasOldImage" .)) -}}
{{- end -}}
{{- if $usesJob -}}true{{- end -}}
{{- end -}}

{{/*
"true" if the server applies the state file when it starts: instead of the Job, or because a new pod has lost what the
Job applied. It needs even an empty one, to remove the last key.
*/}}
{{- define "bleepstore.mountsState" -}}
{{- $isVolatile := or (eq .Values.metadata.engine "memory") (not (or (include "bleepstore.hasClaim" .) (include "bleepstore.isShared" .))) -}}
{{- $hasOwnFile := (.Values.config.server).state_file -}}
{{- if include "bleepstore.usesJob" . -}}
{{- if and $isVolatile (not $hasOwnFile) -}}true{{- end -}}
{{- else if or (include "bleepstore.hasState" .) (not (or $hasOwnFile (include "bleepstore.hasOldImage" .))) -}}
true
{{- end -}}
{{- end -}}

{{/* The sources of a projected volume with the state file and its secret keys. A key in the values does not change them. */}}
{{- define "bleepstore.stateSources" -}}
{{- $name := printf "%s-identities" (include "bleepstore.fullname" .) -}}
- configMap: {name: {{ $name }}}
- secret: {name: {{ $name }}, optional: true}
{{- range include "bleepstore.identityKeys" . | fromJsonArray }}
{{- if .given.existingSecret }}
- secret:
    name: {{ .given.existingSecret | quote }}
    items: [{key: {{ .given.existingSecretKey | quote }}, path: {{ .file }}}]
{{- end }}
{{- end }}
{{- end -}}

{{/* Changes with the state file and its secret keys, including those in existing Secrets. */}}
{{- define "bleepstore.stateChecksum" -}}
{{- $all := list (include "bleepstore.identities" .) -}}
{{- range include "bleepstore.identityKeys" . | fromJsonArray -}}
{{- $all = append $all .given -}}
{{- if .given.existingSecret -}}
{{- $all = append $all (dig "data" .given.existingSecretKey "" (lookup "v1" "Secret" $.Release.Namespace .given.existingSecret)) -}}
{{- end -}}
{{- end -}}
{{- toJson $all | sha256sum | trunc 8 -}}
{{- end -}}

{{/* "true" if other pods can reach the administration API. The Job and the check need that, and so may the users' own programs. */}}
{{- define "bleepstore.hasAdmin" -}}
{{- if or (.Values.admin).enabled (include "bleepstore.usesJob" .) (include "bleepstore.hasState" .) -}}true{{- end -}}
{{- end -}}

{{- define "bleepstore.adminPort" -}}{{ int (default 9002 (.Values.admin).port) }}{{- end -}}
{{- define "bleepstore.adminService" -}}{{ include "bleepstore.fullname" . }}-admin{{- end -}}
{{- define "bleepstore.adminEndpoint" -}}
{{ include "bleepstore.scheme" . }}://{{ include "bleepstore.adminService" . }}.{{ .Release.Namespace }}.svc:{{ include "bleepstore.adminPort" . }}
{{- end -}}

{{/* The Secret that holds the admin token, or "" if there is none. The Job needs no token: it signs with the root user's keys. */}}
{{- define "bleepstore.adminSecret" -}}
{{- if (.Values.admin).enabled -}}{{ default (include "bleepstore.adminService" .) .Values.admin.existingSecret }}{{- end -}}
{{- end -}}
{{- define "bleepstore.adminTokenKey" -}}{{ ternary .Values.admin.tokenKey "token" (ne .Values.admin.existingSecret "") }}{{- end -}}

{{/* JSON: the users without a policy, each with its position in the values. They go into the configuration as separate accounts. */}}
{{- define "bleepstore.ownUsers" -}}
{{- $all := list -}}
{{- range $at, $user := .Values.users -}}
{{- if not $user.policy -}}{{- $all = append $all (dict "at" $at "user" $user) -}}{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* JSON: all access keys of `users` and `svcaccts` for the state file. `file` names the secret key's file, which is also its key in the chart's Secret. */}}
{{- define "bleepstore.identityKeys" -}}
{{- $all := list -}}
{{- range $user := .Values.users -}}
{{- if $user.policy -}}
{{- $all = append $all (dict "file" (include "bleepstore.keyFile" $user) "owner" (default $user.accessKey $user.name) "given" $user) -}}
{{- end -}}
{{- end -}}
{{- range $account := .Values.svcaccts -}}
{{- $all = append $all (dict "file" (include "bleepstore.keyFile" $account) "owner" (include "bleepstore.ownerOf" (list $ .user)) "policy" .policy "given" $account) -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* Named after the access key, because a running pod may see a new Secret beside the old ConfigMap. */}}
{{- define "bleepstore.keyFile" -}}key-{{ toString .accessKey | sha256sum | trunc 16 }}{{- end -}}

{{/* Takes (list $ user). Returns the user's name, given either that name or, as in MinIO's values, the access key. */}}
{{- define "bleepstore.ownerOf" -}}
{{- $root := index . 0 -}}{{- $owner := index . 1 -}}
{{- range $root.Values.users -}}{{- if eq .accessKey (index $ 1) -}}{{- $owner = default .accessKey .name -}}{{- end -}}{{- end -}}
{{- if and (not $root.Values.auth.existingSecret) (eq $owner $root.Values.auth.accessKey) -}}{{- $owner = "root" -}}{{- end -}}
{{- $owner -}}
{{- end -}}

{{/* The state file: `state`, with the entries of `policies`, `users` and `svcaccts`. */}}
{{- define "bleepstore.identities" -}}
{{- $policies := list -}}
{{- range $at, $policy := .Values.policies -}}
{{- $policies = append $policies (dict "name" .name "document" (include "bleepstore.policy" (list (printf "policies[%d]" $at) .) | fromJson)) -}}
{{- end -}}
{{- $users := list -}}
{{- range .Values.users -}}
{{- if .policy -}}
{{- $users = append $users (dict "name" (default .accessKey .name) "policies" (include "bleepstore.namesIn" .policy | fromJsonArray)) -}}
{{- end -}}
{{- end -}}
{{- $keys := list -}}
{{- range include "bleepstore.identityKeys" . | fromJsonArray -}}
{{- $key := dict "access_key" .given.accessKey "user" .owner "secret_key_file" .file -}}
{{- if .policy -}}{{- $_ := set $key "policy" (include "bleepstore.policy" (list (printf "svcaccts: %s: policy" .given.accessKey) .policy) | fromJson) -}}{{- end -}}
{{- $keys = append $keys $key -}}
{{- end -}}
{{- $state := deepCopy (default (dict) .Values.state) -}}
{{- range $section, $entries := dict "policies" $policies "users" $users "keys" $keys -}}
{{- $_ := set $state $section (concat $entries (default (list) (get $state $section))) -}}
{{- end -}}
{{- range $bucket := .Values.buckets -}}
{{- if hasKey $bucket "trash" -}}
{{- $entry := dict -}}
{{- range $state.buckets -}}{{- if eq (toString .name) $bucket.name -}}{{- $entry = . -}}{{- end -}}{{- end -}}
{{- if hasKey $entry "trash" }}{{ fail (printf "buckets: the trash of %s is also set in state.buckets. Set it in one place" $bucket.name) }}{{ end -}}
{{- if not $entry -}}{{- $_ := set $state "buckets" (append (default (list) $state.buckets) (set $entry "name" $bucket.name)) -}}{{- end -}}
{{- $_ := set $entry "trash" $bucket.trash -}}
{{- end -}}
{{- end -}}
{{- if not (include "bleepstore.hasOldImage" .) -}}
{{- /* A release that gets another's store, as by a restore, gets its keys too. Only gateways can serve one store together. */ -}}
{{- $own := printf "helm:%s/%s" .Release.Namespace (include "bleepstore.fullname" .) -}}
{{- $_ := set $state "manager" (ternary "helm" $own (empty (include "bleepstore.isShared" .))) -}}
{{- end -}}
{{- toPrettyJson $state -}}
{{- end -}}

{{/* Takes (list place policy). Returns the policy as JSON in AWS's format. A condition may be an object or, as in MinIO's values, a string. */}}
{{- define "bleepstore.policy" -}}
{{- $place := index . 0 -}}
{{- $statements := list -}}
{{- range (index . 1).statements -}}
{{- $statement := dict "Effect" (default "Allow" .effect) "Action" .actions "Resource" .resources -}}
{{- $conditions := dict -}}
{{- range .conditions -}}
{{- range $operator, $test := . -}}
{{- if kindIs "string" $test -}}
{{- $text := $test -}}
{{- $test = printf "{%s}" $text | fromJson -}}
{{- if hasKey $test "Error" }}{{ fail (printf "%s: the condition %s must have the form '\"aws:username\": \"ann\"', but is %s" $place $operator $text) }}{{ end -}}
{{- end -}}
{{- $_ := set $conditions $operator (merge $test (default (dict) (get $conditions $operator))) -}}
{{- end -}}
{{- end -}}
{{- if $conditions -}}{{- $_ := set $statement "Condition" $conditions -}}{{- end -}}
{{- $statements = append $statements $statement -}}
{{- end -}}
{{- dict "Version" "2012-10-17" "Statement" $statements | toJson -}}
{{- end -}}
