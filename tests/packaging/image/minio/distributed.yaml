# Four servers with two volumes each, as one would run MinIO. The test puts nginx in front of them.
version: "3.8"

x-server: &server
  image: minio/minio
  command: server --console-address :9001 http://store{1...4}/data{1...2}
  environment: {MINIO_ROOT_USER: image-access-key, MINIO_ROOT_PASSWORD: image-secret-key-0123}
  healthcheck: {test: [CMD, mc, ready, local], interval: 20s, timeout: 60s, retries: 30}

services:
  store1: {<<: *server, hostname: store1, volumes: ["a1:/data1", "b1:/data2"]}
  store2: {<<: *server, hostname: store2, volumes: ["a2:/data1", "b2:/data2"]}
  store3: {<<: *server, hostname: store3, volumes: ["a3:/data1", "b3:/data2"]}
  store4: {<<: *server, hostname: store4, volumes: ["a4:/data1", "b4:/data2"]}

volumes: {a1: {}, a2: {}, a3: {}, a4: {}, b1: {}, b2: {}, b3: {}, b4: {}}
