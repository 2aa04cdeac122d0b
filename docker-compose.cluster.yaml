# Runs a cluster of three nodes on this machine, with S3 on the ports 9000, 9010 and 9020. See docs/start/container.md.
#
#   printf 'BLEEPSTORE_AUTH_SECRET_KEY=%s\nBLEEPSTORE_CLUSTER_SECRET=%s\n' $(openssl rand -hex 20) $(openssl rand -hex 32) >> .env
#   docker build --target cluster -t bleepstore:cluster .
#   docker compose -f docker-compose.cluster.yaml up --wait
version: "3.8" # required by older versions of Compose

# A node derives its id and its advertised address from its host name. The ports between nodes are not published.
x-node: &node
  image: ${BLEEPSTORE_CLUSTER_IMAGE:-bleepstore:cluster}
  environment:
    BLEEPSTORE_AUTH_ACCESS_KEY: ${BLEEPSTORE_ACCESS_KEY:-bleepstore}
    BLEEPSTORE_AUTH_SECRET_KEY: ${BLEEPSTORE_AUTH_SECRET_KEY:?set BLEEPSTORE_AUTH_SECRET_KEY to a text that nobody guesses}
    BLEEPSTORE_CLUSTER_SECRET: ${BLEEPSTORE_CLUSTER_SECRET:?set BLEEPSTORE_CLUSTER_SECRET to the output of `openssl rand -hex 32`}
    BLEEPSTORE_CLUSTER_PEERS: node-1:9300,node-2:9300,node-3:9300
    BLEEPSTORE_SERVER_WORKERS: "1" # the default is one for each core, but these nodes share the cores
  healthcheck: # Compose restarts no unhealthy container, so the check can ask for readiness, which `--wait` then awaits
    test: [CMD, bleepstore, healthcheck]
  stop_grace_period: 50s # 30 seconds for requests in progress, and then rqlited stops
  user: "10001:0"
  read_only: true
  tmpfs: ["/tmp"]
  cap_drop: [ALL]
  restart: unless-stopped

services:
  node-1:
    <<: *node
    hostname: node-1
    ports: ["9000:9000", "9001:9001"] # S3 and the console
    volumes: ["node-1:/data"]
  node-2:
    <<: *node
    hostname: node-2
    ports: ["9010:9000", "9011:9001"]
    volumes: ["node-2:/data"]
  node-3:
    <<: *node
    hostname: node-3
    ports: ["9020:9000", "9021:9001"]
    volumes: ["node-3:/data"]

volumes:
  node-1:
  node-2:
  node-3:
