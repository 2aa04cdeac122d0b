# A region and a domain. The second container adds a user and a file, and prints a link to the file.
services:
  minio:
    image: minio/minio
    command: server /data --console-address :9001
    environment:
      MINIO_ROOT_USER: admin
      MINIO_ROOT_PASSWORD: password
      MINIO_REGION_NAME: eu-west-1
      MINIO_DOMAIN: minio
    volumes: [./data:/data, ./home:/root/.minio]
  setup:
    image: minio/mc
    depends_on: [minio]
    entrypoint: >
      /bin/sh -c "until /usr/bin/mc alias set store http://minio:9000 admin password; do sleep 1; done;
      mc rb --force store/uploads;
      set -e;
      mc admin user add store webapp webapp-secret;
      mc admin user list store;
      mc admin user info store webapp;
      mc admin policy attach store readwrite --user webapp;
      mc mb store/uploads;
      mc cp /etc/passwd store/uploads/seed/passwd;
      mc share download store/uploads/seed/passwd"
