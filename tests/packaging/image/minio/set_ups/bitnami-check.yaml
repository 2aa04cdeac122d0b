# No command and no volume. The keys are MinIO's default ones, written out.
services:
  minio:
    image: bitnami/minio
    environment: {MINIO_ACCESS_KEY: minioadmin, MINIO_SECRET_KEY: minioadmin}
    healthcheck:
      test: [CMD, curl, -f, "http://localhost:9000/minio/health/live"]
      interval: 1s
