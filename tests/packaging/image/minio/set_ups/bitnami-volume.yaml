services:
  minio:
    image: bitnami/minio
    environment:
      MINIO_ROOT_USER: admin
      MINIO_ROOT_PASSWORD: password
      MINIO_DEFAULT_BUCKETS: uploads
      MINIO_BROWSER: "on"
    volumes: [./data:/bitnami/minio/data]
    healthcheck:
      test: [CMD, curl, -f, "http://localhost:9000/minio/health/live"]
      interval: 1s
