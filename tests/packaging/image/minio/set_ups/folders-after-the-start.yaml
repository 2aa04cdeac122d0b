# The second container has the server's volume. Without an alias in the name, MinIO's client makes a folder there.
services:
  minio:
    image: minio/minio
    command: server /data --address :3200 --console-address :3201
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: password}
    volumes: [data:/data]
  setup:
    image: minio/mc
    depends_on: [minio]
    volumes: [data:/data]
    entrypoint: >
      sh -c "until mc alias set store http://minio:3200 admin password; do sleep 1; done;
      cd /data && mc mb -p uploads"
volumes:
  data:
