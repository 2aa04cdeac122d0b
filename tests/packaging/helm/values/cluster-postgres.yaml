# Three nodes with erasure coding, whose metadata is in an outside PostgreSQL.
mode: cluster
replicas: 3
buckets: [{name: photos}]
metadata: {engine: postgres}
cluster: {existingSecret: nodes, existingSecretKey: shared, topologyKey: topology.kubernetes.io/zone}
config: {server: {workers: 1}, storage: {erasure: {data: 2, parity: 1}}}
extraEnv: [{name: BLEEPSTORE_METADATA_POSTGRES_URL, valueFrom: {secretKeyRef: {name: postgres, key: url}}}]
admin: {enabled: true}
networkPolicy:
  enabled: true
  egress: [{ports: [{port: 5432, protocol: TCP}]}]
