# A cluster that assigns user ids itself, with an image pinned by digest, and existing keys and volume.
image: {registry: registry.example.com, digest: "sha256:0000000000000000000000000000000000000000000000000000000000000000", pullSecrets: [registry]}
auth: {existingSecret: root-keys, accessKeyKey: rootUser, secretKeyKey: rootPassword}
persistence: {existingClaim: objects}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
priorityClassName: important
runtimeClassName: gvisor
nodeSelector: {kubernetes.io/arch: amd64}
tolerations: [{key: storage, operator: Exists}]
affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: In, values: [a]}]}]}}}
resources: {requests: {cpu: "2", memory: 1Gi}, limits: {cpu: "4", memory: 2Gi}}
