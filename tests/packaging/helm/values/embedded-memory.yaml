# For tests of other programs: nothing outlives the pod.
metadata: {engine: memory}
storage: {backend: memory}
config: {storage: {memory: {max_size_bytes: 256MiB}}}
persistence: {enabled: false}
metrics: {enabled: false, port: 0}
tests: {enabled: false}
serviceAccount: {create: false}
shutdown: {drainSeconds: 0, timeoutSeconds: 3}
tmpSize: ""
