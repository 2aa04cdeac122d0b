{{/* The engines and backends of this server release. A test compares these lists with the server's own. */}}
{{- define "bleepstore.metadataEngines" -}}{{ toJson (list "sqlite" "postgres" "raft" "redis" "dynamodb" "firestore" "cosmos" "rocksdb" "local" "memory") }}{{- end -}}
{{- define "bleepstore.localStorages" -}}{{ toJson (list "local" "sqlite" "memory") }}{{- end -}}
{{- define "bleepstore.remoteStorages" -}}{{ toJson (list "aws" "gcp" "azure") }}{{- end -}}
{{- define "bleepstore.clusterStorages" -}}{{ toJson (list "erasure") }}{{- end -}}
{{/* The engines that several pods may use at once. */}}
{{- define "bleepstore.sharedEngines" -}}{{ toJson (list "postgres" "raft" "redis" "dynamodb" "firestore" "cosmos") }}{{- end -}}

{{/* "true" if the pods are interchangeable gateways, which share the metadata engine and the object data. */}}
{{- define "bleepstore.isShared" -}}
{{- $plugin := .Values.metadata.plugin -}}
{{- $ours := has .Values.metadata.engine (include "bleepstore.sharedEngines" . | fromJsonArray) -}}
{{- if and (eq .Values.mode "gateway") (or $ours (and $plugin.enabled $plugin.shared)) -}}true{{- end -}}
{{- end -}}

{{/* The path of the cold tier, if that is a directory. */}}
{{- define "bleepstore.coldDirectory" -}}
{{- if .Values.storage.tiered }}{{ dig "storage" "tiered" "directory" "" .Values.config }}{{ end -}}
{{- end -}}

{{/* "true" if the pods need a storage service or a database, whose addresses the chart does not know. */}}
{{- define "bleepstore.usesServices" -}}
{{- if or (and .Values.storage.tiered (not (include "bleepstore.coldDirectory" .))) (and (ne .Values.mode "embedded") (not (include "bleepstore.runsRqlite" .))) -}}true{{- end -}}
{{- end -}}

{{/* "true" if the pod stores data on its own volume. */}}
{{- define "bleepstore.hasData" -}}
{{- if not (include "bleepstore.isShared" .) -}}true{{- end -}}
{{- end -}}

{{- define "bleepstore.hasClaim" -}}
{{- if and (include "bleepstore.hasData" .) .Values.persistence.enabled -}}true{{- end -}}
{{- end -}}
