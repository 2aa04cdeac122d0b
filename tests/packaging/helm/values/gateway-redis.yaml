# Several pods that share their metadata in Redis, whose URL has a password.
mode: gateway
replicas: 3
metadata: {engine: redis}
config: {metadata: {redis: {prefix: "objects:"}}}
extraEnv: [{name: BLEEPSTORE_METADATA_REDIS_URL, valueFrom: {secretKeyRef: {name: redis, key: url}}}]
storage:
  backend: aws
  aws: {bucket: our-objects}
