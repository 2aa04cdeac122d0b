# A test suite runs `minio` as a program, with a global flag and a temporary directory.
services:
  minio:
    image: minio/minio
    entrypoint: [sh, -c, "exec minio --compat server --quiet --address localhost:9002 $$(mktemp -d)"]
    environment: {MINIO_ACCESS_KEY: admin, MINIO_SECRET_KEY: password}
