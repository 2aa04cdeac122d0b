# Users with policies, in the format that MinIO's chart documents, and administration from other pods.
auth: {accessKey: admin, secretKey: a-long-random-text, identitySecret: identity, formerIdentityKeyKey: former}
admin: {enabled: true}
config:
  auth: {openid_config_url: "https://id.example.com/.well-known/openid-configuration", openid_client_id: objects}
  server: {limits: {user_requests_per_s: 500, address_requests_per_s: 1000}}
buckets: [{name: photos, policy: none}]
policies:
  - name: photographers
    statements:
      - resources: ["arn:aws:s3:::photos"]
        actions: ["s3:ListBucket"]
        conditions:
          - StringLike: '"s3:prefix": "cats/*"'
          - StringEquals: |
              "aws:username": [
                "ann",
                "bob"]
      - effect: Allow
        resources: ["arn:aws:s3:::photos/cats/*"]
        actions: ["s3:GetObject", "s3:PutObject"]
users:
  - {accessKey: ann, secretKey: anns-secret-text, policy: photographers}
  - {accessKey: carl-key, secretKey: carls-secret-text}
  - {name: bob, accessKey: bob-key, existingSecret: bobs, existingSecretKey: key, policy: "readwrite, diagnostics"}
svcaccts:
  - {accessKey: ann-reads, secretKey: secret-that-reads, user: ann, policy: {statements: [{resources: ["arn:aws:s3:::*"], actions: ["s3:GetObject"]}]}}
  - {accessKey: bobs-tool, existingSecret: bobs, existingSecretKey: tool, user: bob-key}
  - {accessKey: roots-tool, secretKey: secret-of-the-tool, user: admin}
networkPolicy: {enabled: true, egress: [{ports: [{port: 443, protocol: TCP}]}], adminFrom: [{namespaceSelector: {matchLabels: {name: operators}}}]}
