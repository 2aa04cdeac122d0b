# Several pods that share an engine from a plug-in.
mode: gateway
metadata: {engine: example-sql, plugin: {enabled: true, shared: true}}
storage:
  backend: aws
  aws: {bucket: our-objects}
serviceAccount: {annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/objects"}}
autoscaling: {enabled: true, minReplicas: 3, maxReplicas: 9, targetMemoryUtilizationPercentage: 80, behavior: {scaleDown: {stabilizationWindowSeconds: 600}}}
podDisruptionBudget: {enabled: true, minAvailable: 2}
topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}]
updateStrategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
