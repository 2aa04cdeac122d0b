# S3 has the console's usual port, the data is not in /data, and the directory for certificates is empty.
services:
  minio:
    image: minio/minio
    command: server --console-address 127.0.0.1:19001 --address :9001 --certs-dir /certs /drive
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: password}
    volumes: [./certs:/certs]
