# Runs BleepStore alongside an application: `BLEEPSTORE_SECRET_KEY=… docker compose up`
version: "3.8" # required by older versions of Compose

services:
  s3:
    image: ${BLEEPSTORE_IMAGE:-bleepstore:latest}
    build: {context: ., target: server}
    ports: ["9000:9000", "9001:9001"] # S3 and the console
    environment:
      BLEEPSTORE_AUTH_ACCESS_KEY: ${BLEEPSTORE_ACCESS_KEY:-bleepstore}
      BLEEPSTORE_AUTH_SECRET_KEY: ${BLEEPSTORE_SECRET_KEY:?set BLEEPSTORE_SECRET_KEY to a text that nobody guesses}
      BLEEPSTORE_SERVER_SIGNING_HOSTS: s3:9000,localhost:9000 # a URL signed for either host is valid for both
      BLEEPSTORE_SERVER_LOG_FORMAT: json
    volumes: ["objects:/data"]
    user: "10001:0" # never runs as root, so a host directory used as the volume must be writable by this user
    read_only: true
    tmpfs: ["/tmp"]
    cap_drop: [ALL]
    restart: unless-stopped

volumes:
  objects:
