# Relies on MinIO's default keys.
services:
  minio:
    image: minio/minio
    command: server /data --address :9000 --console-address :9001
