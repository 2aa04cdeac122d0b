{{/* Rejects values that cannot work, with the reason, before anything is installed. */}}
{{- define "bleepstore.check" -}}
{{- include "bleepstore.checkMode" . -}}
{{- include "bleepstore.checkReplicas" . -}}
{{- include "bleepstore.checkStorage" . -}}
{{- include "bleepstore.checkAccess" . -}}
{{- include "bleepstore.checkIdentities" . -}}
{{- include "bleepstore.checkNetwork" . -}}
{{- include "bleepstore.checkMetrics" . -}}
{{- end -}}

{{- define "bleepstore.checkMode" -}}
{{- $engines := include "bleepstore.metadataEngines" . | fromJsonArray -}}
{{- $engine := .Values.metadata.engine -}}
{{- if eq .Values.mode "cluster" -}}
{{- fail "mode: cluster would run a database too, which the chart does not do yet. Use gateway, with metadata.engine: postgres or raft" -}}
{{- end -}}
{{- if and .Values.metadata.plugin.enabled (has $engine $engines) -}}
{{- fail (printf "metadata.plugin.enabled: %s is the server's own engine; metadata.engine must be the name of the plug-in's" $engine) -}}
{{- end -}}
{{- if and (not .Values.metadata.plugin.enabled) (not (has $engine $engines)) -}}
{{- fail (printf "metadata.engine: this release of the server has %s, and no %s. Where a package in an image of your own brings it, set metadata.plugin.enabled" (join ", " $engines) $engine) -}}
{{- end -}}
{{- if and .Values.metadata.plugin.shared (not .Values.metadata.plugin.enabled) -}}
{{- fail (printf "metadata.plugin.shared says something of a plug-in's engine; %s is the server's own, which one pod owns" $engine) -}}
{{- end -}}
{{- if and .Values.metadata.plugin.shared (ne .Values.mode "gateway") -}}
{{- fail "metadata.plugin.shared: pods that share metadata must share the bytes too, which mode embedded keeps on one pod's volume. Set mode: gateway" -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkReplicas" -}}
{{- if not (include "bleepstore.isShared" .) -}}
{{- $why := printf "the metadata engine %s belongs to one pod" .Values.metadata.engine -}}
{{- if has .Values.metadata.engine (include "bleepstore.sharedEngines" . | fromJsonArray) -}}
{{- $why = "mode embedded keeps the bytes on one pod's volume" -}}
{{- else if eq .Values.metadata.engine "sqlite" -}}
{{- $why = "SQLite's write-ahead log works between processes of one machine only: two pods would each have a database of their own, or damage a common one on a network file system" -}}
{{- end -}}
{{- if gt (int .Values.replicas) 1 -}}
{{- fail (printf "replicas: %d cannot be, for %s. Set replicas: 1; one pod has several worker processes. More pods take mode: gateway and a metadata engine that they can share: postgres, raft, redis, dynamodb, or one of metadata.plugin" (int .Values.replicas) $why) -}}
{{- end -}}
{{- if .Values.autoscaling.enabled -}}
{{- fail (printf "autoscaling.enabled cannot be, for %s. More pods than one take mode: gateway and a metadata engine that they can share: postgres, raft, redis, dynamodb, or one of metadata.plugin" $why) -}}
{{- end -}}
{{- end -}}
{{- with .Values.autoscaling -}}
{{- if and .enabled (gt (int .minReplicas) (int .maxReplicas)) -}}
{{- fail "autoscaling.minReplicas is more than autoscaling.maxReplicas" -}}
{{- end -}}
{{- if and .enabled (not .targetCPUUtilizationPercentage) (not .targetMemoryUtilizationPercentage) (not .metrics) -}}
{{- fail "autoscaling.enabled: nothing says by what; set targetCPUUtilizationPercentage, targetMemoryUtilizationPercentage or metrics" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkStorage" -}}
{{- $backend := .Values.storage.backend -}}
{{- $local := include "bleepstore.localStorages" . | fromJsonArray -}}
{{- $remote := include "bleepstore.remoteStorages" . | fromJsonArray -}}
{{- if and (eq .Values.mode "embedded") (not (has $backend $local)) -}}
{{- fail (printf "storage.backend: mode embedded keeps bytes in the pod, by %s; for %s set mode: gateway" (join ", " $local) $backend) -}}
{{- end -}}
{{- if and (eq .Values.mode "gateway") (not (has $backend $remote)) -}}
{{- fail (printf "storage.backend: mode gateway keeps bytes in a service: %s; %s is for mode embedded" (join ", " $remote) $backend) -}}
{{- end -}}
{{- if and (has $backend (list "aws" "gcp")) (not (index .Values.storage $backend).bucket) -}}
{{- fail (printf "storage.%s.bucket is missing: the bucket that holds the bytes, which must be there" $backend) -}}
{{- end -}}
{{- with .Values.storage.azure -}}
{{- if eq $backend "azure" -}}
{{- if not .container }}{{ fail "storage.azure.container is missing: the container that holds the bytes, which must be there" }}{{ end -}}
{{- if eq .useManagedIdentity (ne .existingSecret "") }}{{ fail "storage.azure: set existingSecret (a Secret with a connection string) or useManagedIdentity, one of them" }}{{ end -}}
{{- if and .useManagedIdentity (not .account) (not .endpointUrl) }}{{ fail "storage.azure.account is missing: an identity does not say whose storage is meant" }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if include "bleepstore.hasClaim" . -}}
{{- range .Values.persistence.accessModes -}}
{{- if has . (list "ReadWriteMany" "ReadOnlyMany") -}}
{{- fail (printf "persistence.accessModes: a volume for several machines (%s) is a network file system, where SQLite loses data. Use ReadWriteOnce or ReadWriteOncePod" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkAccess" -}}
{{- if and .Values.auth.existingSecret .Values.auth.secretKey -}}
{{- fail "auth.secretKey and auth.existingSecret are both given; leave one of them out" -}}
{{- end -}}
{{- $keys := list .Values.auth.accessKey -}}{{- if .Values.auth.existingSecret -}}{{- $keys = list -}}{{- end -}}
{{- $names := list "root" -}}
{{- range .Values.users -}}
{{- $name := default .accessKey .name -}}
{{- if has .accessKey $keys }}{{ fail (printf "users: two have the access key %s (the root user counts)" .accessKey) }}{{ end -}}
{{- if has $name $names }}{{ fail (printf "users: two have the name %s (the root user is called root)" $name) }}{{ end -}}
{{- $keys = append $keys .accessKey -}}{{- $names = append $names $name -}}
{{- end -}}
{{- $buckets := list -}}
{{- range .Values.buckets -}}
{{- if has .name $buckets }}{{ fail (printf "buckets: %s is there twice" .name) }}{{ end -}}
{{- $buckets = append $buckets .name -}}
{{- end -}}
{{- range $at, $user := .Values.users -}}
{{- if eq (empty $user.secretKey) (empty $user.existingSecret) -}}
{{- fail (printf "users[%d]: give secretKey, or existingSecret and existingSecretKey, one of them" $at) -}}
{{- end -}}
{{- if and $user.existingSecret (not $user.existingSecretKey) -}}
{{- fail (printf "users[%d].existingSecretKey is missing: where the secret key is in %s" $at $user.existingSecret) -}}
{{- end -}}
{{- end -}}
{{- range $at, $bucket := .Values.buckets -}}
{{- if $bucket.purge -}}
{{- fail (printf "buckets[%d].purge: the chart removes no data; empty %s with a client" $at $bucket.name) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.auth.formerIdentityKeyKey (not .Values.auth.identitySecret) -}}
{{- fail "auth.formerIdentityKeyKey: auth.identitySecret is missing, the Secret that has this key" -}}
{{- end -}}
{{- end -}}

{{/* Checks policies, users with a policy and service accounts. The server would reject them too, but only after installation. */}}
{{- define "bleepstore.checkIdentities" -}}
{{- $names := list -}}
{{- range .Values.policies -}}
{{- if has .name $names }}{{ fail (printf "policies: %s is there twice" .name) }}{{ end -}}
{{- $names = append $names .name -}}
{{- end -}}
{{- $keys := list -}}{{- $ownUsers := list -}}
{{- if not .Values.auth.existingSecret }}{{ $keys = append $keys .Values.auth.accessKey }}{{ end -}}
{{- range $at, $user := .Values.users -}}
{{- $keys = append $keys $user.accessKey -}}
{{- $name := default $user.accessKey $user.name -}}
{{- if $user.policy -}}
{{- include "bleepstore.checkKey" (list (printf "users[%d]" $at) $user) -}}
{{- if not (regexMatch "^[A-Za-z0-9_+=,.@-]{1,128}$" $name) -}}
{{- fail (printf "users[%d].name: %s cannot be the name of a user with a policy. Take letters, digits and _+=,.@-" $at $name) -}}
{{- end -}}
{{- else -}}
{{- $ownUsers = concat $ownUsers (list $name $user.accessKey) -}}
{{- end -}}
{{- end -}}
{{- range $at, $account := .Values.svcaccts -}}
{{- $place := printf "svcaccts[%d]" $at -}}
{{- if has $account.accessKey $keys }}{{ fail (printf "%s: the access key %s is there twice (the root user counts)" $place $account.accessKey) }}{{ end -}}
{{- $keys = append $keys $account.accessKey -}}
{{- if eq (empty $account.secretKey) (empty $account.existingSecret) -}}
{{- fail (printf "%s: give secretKey, or existingSecret and existingSecretKey, one of them" $place) -}}
{{- end -}}
{{- if and $account.existingSecret (not $account.existingSecretKey) -}}
{{- fail (printf "%s.existingSecretKey is missing: where the secret key is in %s" $place $account.existingSecret) -}}
{{- end -}}
{{- include "bleepstore.checkKey" (list $place $account) -}}
{{- if has $account.user $ownUsers -}}
{{- fail (printf "%s.user: %s has no policy, and such a user has one pair of keys. Give %s a policy, such as readwrite" $place $account.user $account.user) -}}
{{- end -}}
{{- end -}}
{{- if include "bleepstore.hasAdmin" . -}}
{{- $port := int (include "bleepstore.adminPort" .) -}}
{{- $taken := list 9000 (int .Values.metrics.port) -}}
{{- if .Values.console.enabled }}{{ $taken = append $taken (int .Values.console.port) }}{{ end -}}
{{- if (.Values.website).enabled }}{{ $taken = append $taken (int .Values.website.port) }}{{ end -}}
{{- if has $port $taken -}}
{{- fail (printf "admin.port: %d is the port of S3, of the console, of websites or of the metrics; take another" $port) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Takes (list place entry). Checks the minimum length of keys that the server stores. */}}
{{- define "bleepstore.checkKey" -}}
{{- $place := index . 0 -}}{{- $entry := index . 1 -}}
{{- if lt (len $entry.accessKey) 3 }}{{ fail (printf "%s.accessKey: %s is too short; it has 3 characters or more" $place $entry.accessKey) }}{{ end -}}
{{- if contains "=" $entry.accessKey }}{{ fail (printf "%s.accessKey: %s must not contain =" $place $entry.accessKey) }}{{ end -}}
{{- if and $entry.secretKey (lt (len $entry.secretKey) 8) }}{{ fail (printf "%s.secretKey is too short; it has 8 characters or more" $place) }}{{ end -}}
{{- end -}}

{{- define "bleepstore.checkNetwork" -}}
{{- if and .Values.tls.enabled (not (include "bleepstore.tlsSecret" .)) -}}
{{- fail "tls.enabled: there is no certificate; set tls.existingSecret, or certificate.enabled" -}}
{{- end -}}
{{- if .Values.certificate.enabled -}}
{{- if not .Values.certificate.issuerRef.name }}{{ fail "certificate.issuerRef.name is missing: cert-manager's issuer" }}{{ end -}}
{{- if and (not .Values.domain) (not .Values.certificate.dnsNames) (not .Values.certificate.clusterNames) -}}
{{- fail "certificate: there is no name to certify; set domain, certificate.dnsNames or certificate.clusterNames" -}}
{{- end -}}
{{- end -}}
{{- if .Values.ingress.enabled -}}
{{- if not (or .Values.ingress.hosts .Values.domain) }}{{ fail "ingress.enabled: no host is named; set domain or ingress.hosts" }}{{ end -}}
{{- if and .Values.ingress.tls (not (include "bleepstore.ingressTlsSecret" .)) }}{{ fail "ingress.tls: there is no certificate; set ingress.tlsSecret, or certificate.enabled" }}{{ end -}}
{{- end -}}
{{- if .Values.httpRoute.enabled -}}
{{- if not .Values.httpRoute.parentRefs }}{{ fail "httpRoute.parentRefs is missing: the Gateway that the route belongs to" }}{{ end -}}
{{- if not (or .Values.httpRoute.hosts .Values.domain) }}{{ fail "httpRoute.enabled: no host is named; set domain or httpRoute.hosts" }}{{ end -}}
{{- end -}}
{{- with .Values.console -}}
{{- if and .hosts (not .enabled) }}{{ fail "console.hosts: console.enabled is false, so nothing would answer there" }}{{ end -}}
{{- if and .enabled (has (int .port) (list 9000 (int $.Values.metrics.port) (int $.Values.service.port))) -}}
{{- fail (printf "console.port: %d is the port of S3, of its service or of the metrics; take another" (int .port)) -}}
{{- end -}}
{{- end -}}
{{- with .Values.website -}}
{{- if and (or .domain .hosts) (not .enabled) }}{{ fail "website.domain, website.hosts: website.enabled is false, so nothing would answer there" }}{{ end -}}
{{- $taken := list 9000 (int $.Values.metrics.port) (int $.Values.service.port) -}}
{{- if $.Values.console.enabled }}{{ $taken = append $taken (int $.Values.console.port) }}{{ end -}}
{{- if and .enabled (has (int .port) $taken) -}}
{{- fail (printf "website.port: %d is the port of S3, of its service, of the console or of the metrics; take another" (int .port)) -}}
{{- end -}}
{{- range $website := include "bleepstore.namesIn" .domain | fromJsonArray -}}
{{- range include "bleepstore.domains" $ | fromJsonArray -}}
{{- if hasSuffix (printf ".%s" $website) (printf ".%s" .) -}}
{{- fail (printf "website.domain: %s is the domain of S3, so hosts of %s cannot all be websites; take another, such as web.%s" . $website $website) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $provider := dig "auth" "openid_config_url" "" .Values.config -}}
{{- if and $provider .Values.networkPolicy.enabled (eq .Values.mode "embedded") (not .Values.networkPolicy.egress) -}}
{{- fail (printf "config.auth.openid_config_url: networkPolicy keeps the server from reaching %s; allow it by networkPolicy.egress, and DNS too" $provider) -}}
{{- end -}}
{{- $budget := .Values.podDisruptionBudget -}}
{{- if and $budget.enabled (kindIs "invalid" $budget.minAvailable) (kindIs "invalid" $budget.maxUnavailable) -}}
{{- fail "podDisruptionBudget: neither minAvailable nor maxUnavailable is set" -}}
{{- end -}}
{{- end -}}

{{- define "bleepstore.checkMetrics" -}}
{{- with .Values.metrics -}}
{{- if and .serviceMonitor.enabled .podMonitor.enabled -}}
{{- fail "metrics.serviceMonitor and metrics.podMonitor are both enabled: everything would be counted twice. Choose one" -}}
{{- end -}}
{{- if and (not .enabled) (or .serviceMonitor.enabled .podMonitor.enabled .prometheusRule.enabled .dashboard.enabled) -}}
{{- fail "metrics.enabled is false, so there is nothing to scrape, to watch or to show" -}}
{{- end -}}
{{- if and .port (eq (int .port) 9000) -}}
{{- fail "metrics.port: 9000 is the S3 port; take another, or 0 for the same" -}}
{{- end -}}
{{- end -}}
{{- end -}}
