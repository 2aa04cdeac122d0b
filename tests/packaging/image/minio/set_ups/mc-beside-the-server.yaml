# The server runs in the background of a shell, which then creates the bucket.
services:
  minio:
    image: minio/minio
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: password, MINIO_API_CORS_ALLOW_ORIGIN: "*"}
    volumes: [./data:/etc/minio/data]
    entrypoint:
      - /bin/sh
      - -c
      - |
        minio server /etc/minio/data --address :9002 --console-address :9001 &
        until curl -s http://localhost:9002/minio/health/live; do sleep 1; done
        until mc alias set store http://localhost:9002 admin password; do sleep 1; done
        mc mb store/uploads
        wait
