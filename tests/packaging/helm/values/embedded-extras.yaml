# Everything that can be added.
extraArgs: [--server.log_format, json]
extraEnv: [{name: BLEEPSTORE_SERVER_LOG_LEVEL, value: debug}, {name: TZ, value: UTC}]
extraEnvFrom: [{configMapRef: {name: more, optional: true}}]
extraVolumes: [{name: audit, emptyDir: {}}]
extraVolumeMounts: [{name: audit, mountPath: /audit}]
config: {observability: {audit_file: /audit/audit.log}}
initContainers: [{name: first, image: "busybox:1", command: ["true"]}]
sidecars: [{name: tail, image: "busybox:1", command: [tail, -F, /audit/audit.log], volumeMounts: [{name: audit, mountPath: /audit}]}]
extraManifests:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-more"}, data: {ZONE: a}}
  - |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: {{ include "bleepstore.fullname" . }}-text
podAnnotations: {example.com/restart: "1"}
podLabels: {example.com/tier: gold}
topologySpreadConstraints: [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}]
updateStrategy: {type: OnDelete}
livenessProbe: {initialDelaySeconds: 3}
