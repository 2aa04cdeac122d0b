# What a test library starts: the old names of the keys, no volume and no health check.
services:
  minio:
    image: minio/minio
    command: server /data --console-address :9001
    environment: {MINIO_ACCESS_KEY: admin, MINIO_SECRET_KEY: password}
