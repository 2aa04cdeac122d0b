{{- /* With OrderedReady, a rollback would not replace a pod whose image is missing. Try the image before the pod stops. */}}
{{- $live := include "bleepstore.liveSpec" . | fromJson }}
{{- $image := include "bleepstore.image" . }}
{{- if and (eq (toString $live.podManagementPolicy) "OrderedReady") (ne (first $live.template.spec.containers).image $image) }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "bleepstore.fullname" . }}-image-check
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "bleepstore.labels" (list . "image-check") | nindent 4 }}
  {{- include "bleepstore.annotations" (list . $hook) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- include "bleepstore.labels" (list . "image-check") | nindent 8 }}
      {{- /* A service mesh's sidecar would keep the Job from ending. */}}
      annotations: {sidecar.istio.io/inject: "false", linkerd.io/inject: disabled}
    spec:
      {{- include "bleepstore.jobPod" . | nindent 6 }}
      {{- /* The account may carry pull secrets. */}}
      serviceAccountName: {{ $live.template.spec.serviceAccountName | quote }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: {{ dict "nodeAffinity" . | toJson }}
      {{- end }}
      containers:
        - name: version
          image: {{ $image | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [version]
          {{- include "bleepstore.jobContainer" (list . .Values.tests.resources) | nindent 10 }}
{{- end }}
