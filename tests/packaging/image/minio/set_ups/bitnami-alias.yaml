# The health check relies on the alias `local`, which Bitnami's image creates with root's keys.
services:
  minio:
    image: bitnami/minio
    environment:
      MINIO_ROOT_USER: admin
      MINIO_ROOT_PASSWORD: password
      MINIO_API_PORT_NUMBER: "9000"
      MINIO_SCHEME: http
      MINIO_DEFAULT_BUCKETS: uploads
    healthcheck:
      test: [CMD, mc, ls, local]
      interval: 1s
