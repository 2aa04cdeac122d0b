# A master key, public metrics, a check with curl, and an application's variables that MinIO does not know.
services:
  minio:
    image: minio/minio
    command: server /data --console-address :9009
    environment:
      MINIO_ACCESS_KEY: admin
      MINIO_SECRET_KEY: password
      MINIO_KMS_SECRET_KEY: main:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
      MINIO_PROMETHEUS_AUTH_TYPE: public
      MINIO_PROMETHEUS_URL: http://localhost:9090
      MINIO_BROWSER: "off"
      MINIO_HOST: minio
      MINIO_PORT: "19000"
      MINIO_CONSOLE_PORT: "19001"
      MINIO_USER: somebody
      MINIO_PASSWORD: something-else
    healthcheck:
      test: [CMD, curl, -f, "http://localhost:9000/minio/health/live"]
      interval: 1s
