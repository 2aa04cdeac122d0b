services:
  minio:
    image: minio/minio
    entrypoint: sh
    command: -c 'mkdir -p /data/uploads && minio server /data --console-address :9001 --address :9002'
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: password}
    volumes: [data:/data]
volumes:
  data:
