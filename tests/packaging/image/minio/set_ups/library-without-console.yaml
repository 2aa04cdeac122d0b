services:
  minio:
    image: minio/minio
    command: server /data
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: password}
