# A pod and a job that both keep their settings in an `emptyDir`.
services:
  minio:
    image: minio/minio
    command: [server, /storage, --config-dir=/config]
    environment: {MINIO_ACCESS_KEY: admin, MINIO_SECRET_KEY: password}
    tmpfs: [/config]
    volumes: [./data:/storage]
  setup:
    image: minio/mc
    tmpfs: [/config]
    restart: on-failure
    entrypoint:
      - /bin/sh
      - -c
      - mc --config-dir=/config alias set store http://minio:9000 admin password &&
        mc --config-dir=/config mb -p store/uploads
