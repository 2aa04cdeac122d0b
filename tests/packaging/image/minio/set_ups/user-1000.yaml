# A developer's own user and directory, and a second container that waits for the health check.
services:
  minio:
    image: minio/minio
    user: "1000"
    entrypoint: ""
    command: minio server --console-address :9001 /data
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: password}
    volumes: [./data:/data]
    healthcheck:
      test: [CMD, mc, ready, local]
      interval: 1s
  setup:
    image: minio/mc
    depends_on:
      minio: {condition: service_healthy}
    entrypoint: >
      sh -c "/usr/bin/mc alias set store http://minio:9000 admin password &&
      /usr/bin/mc mb --ignore-existing store/uploads &&
      /usr/bin/mc version enable store/uploads"
