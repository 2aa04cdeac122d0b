# Three nodes that keep the metadata and the objects themselves.
mode: cluster
replicas: 3
buckets: [{name: photos}]
config: {server: {workers: 1}}
