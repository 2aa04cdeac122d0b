{{/* The engines and backends of this server release. A test compares these lists with the server's own. */}}
{{- define "bleepstore.metadataEngines" -}}{{ toJson (list "sqlite" "postgres" "raft" "redis" "dynamodb" "firestore" "cosmos" "rocksdb" "local" "memory") }}{{- end -}}
{{- define "bleepstore.localStorages" -}}{{ toJson (list "local" "sqlite" "memory") }}{{- end -}}
{{- define "bleepstore.remoteStorages" -}}{{ toJson (list "aws" "gcp" "azure") }}{{- end -}}
{{/* The engines that several pods may use at once. */}}
{{- define "bleepstore.sharedEngines" -}}{{ toJson (list "postgres" "raft" "redis" "dynamodb" "firestore" "cosmos") }}{{- end -}}

{{/* "true" if several pods may serve at once. They share the metadata engine and, in gateway mode, the object data. */}}
{{- define "bleepstore.isShared" -}}
{{- $plugin := .Values.metadata.plugin -}}
{{- $ours := and (eq .Values.mode "gateway") (has .Values.metadata.engine (include "bleepstore.sharedEngines" . | fromJsonArray)) -}}
{{- if or $ours (and $plugin.enabled $plugin.shared) -}}true{{- end -}}
{{- end -}}

{{/* "true" if the pod stores data on its own volume. */}}
{{- define "bleepstore.hasData" -}}
{{- if not (include "bleepstore.isShared" .) -}}true{{- end -}}
{{- end -}}

{{- define "bleepstore.hasClaim" -}}
{{- if and (include "bleepstore.hasData" .) .Values.persistence.enabled -}}true{{- end -}}
{{- end -}}
