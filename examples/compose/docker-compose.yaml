# Buckets, a user and first objects, without a second container:
# `BLEEPSTORE_SECRET_KEY=… APP_SECRET_KEY=… docker compose up`
version: "3.8" # required by older versions of Compose

services:
  s3:
    image: ${BLEEPSTORE_IMAGE:-bleepstore:latest}
    build: {context: ../.., target: server}
    ports: ["9000:9000", "9001:9001"]
    environment:
      BLEEPSTORE_AUTH_SECRET_KEY: ${BLEEPSTORE_SECRET_KEY:?set BLEEPSTORE_SECRET_KEY to a text that nobody guesses}
      BLEEPSTORE_SERVER_STATE_FILE: /state/state.yaml
      APP_SECRET_KEY: ${APP_SECRET_KEY:?set APP_SECRET_KEY to the secret key for the application}
    volumes: ["objects:/data", ".:/state:ro"]

volumes:
  objects:
