# The event queue and a notification target, with their secrets from a Secret.
config:
  queue: {enabled: true, backend: redis}
  notifications:
    targets:
      - {name: primary, type: webhook, url: "https://events.example.com/s3", auth_token: "${WEBHOOK_TOKEN}"}
extraEnv:
  - name: BLEEPSTORE_QUEUE_REDIS_URL
    valueFrom: {secretKeyRef: {name: events, key: redis-url}}
  - name: WEBHOOK_TOKEN
    valueFrom: {secretKeyRef: {name: events, key: webhook-token}}
