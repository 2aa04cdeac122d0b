# Bitnami's image as a service of a CI job: no command and no volume. The keys are numbers.
services:
  minio:
    image: bitnami/minio
    environment: {MINIO_ACCESS_KEY: 123456, MINIO_SECRET_KEY: 12345678, MINIO_DEFAULT_BUCKETS: uploads}
