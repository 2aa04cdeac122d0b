# The pod and the jobs of MinIO's Helm chart. Kubernetes' `command` is an entrypoint, and its `emptyDir` a tmpfs here.
services:
  minio:
    image: minio/minio
    user: "1000:1000"
    entrypoint:
      - /bin/sh
      - -ce
      - /usr/bin/docker-entrypoint.sh minio server /export -S /etc/minio/certs/ --address :9000 --console-address :9001
    environment: {MINIO_ROOT_USER: admin, MINIO_ROOT_PASSWORD: password, MINIO_PROMETHEUS_AUTH_TYPE: public}
    volumes: [./data:/export]
  setup:
    image: minio/mc
    user: "1000:1000"
    tmpfs: [/etc/minio/mc, /tmp]
    entrypoint:
      - /bin/sh
      - -ec
      - |
        client() { /usr/bin/mc --insecure --config-dir /etc/minio/mc/ "$$@"; }
        until client alias set store http://minio:9000 admin password; do sleep 1; done
        for round in install upgrade; do
          if client stat store/uploads; then client rm -r --force store/uploads; else client mb store/uploads; fi
          client stat store/locked || client mb --with-lock store/locked
          client version suspend store/uploads
          client anonymous set download store/uploads
          client anonymous set none store/locked
          client admin user info store webapp || printf 'webapp\nwebapp-secret\n' | client admin user add store
          client admin policy attach store consoleAdmin --user=webapp || [ $$round = upgrade ]
        done
