# Buckets are host names, and the second container keeps running. The port is not the usual one, because containers
# share a network in the tests: the second one's health check must not find the server.
services:
  minio:
    image: minio/minio
    command: server /data --address :9002
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: password, MINIO_DOMAIN: minio}
  setup:
    image: minio/mc
    depends_on: [minio]
    entrypoint: >
      /bin/sh -c "until /usr/bin/mc alias set store http://minio:9002 admin password; do sleep 1; done;
      /usr/bin/mc mb store/uploads;
      /usr/bin/mc policy set public store/uploads;
      echo finished; tail -f /dev/null"
