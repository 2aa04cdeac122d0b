# Older images had the program in /opt/bin.
services:
  minio:
    image: minio/minio
    entrypoint: [sh, -euc, "mkdir -p /data/uploads && /opt/bin/minio server /data --console-address :9001"]
    environment: {MINIO_ACCESS_KEY: admin, MINIO_SECRET_KEY: password}
