services:
  minio:
    image: minio/minio
    command: server --address 0.0.0.0:4566 --console-address 0.0.0.0:4567 /data
    environment: {MINIO_ACCESS_KEY: admin, MINIO_SECRET_KEY: password}
