# yaml-language-server: $schema=../../schemas/state.schema.json
buckets:
  - name: uploads
    versioning: true
    quota: {max_bytes: 10GiB}
    lifecycle:
      Rules:
        - {Status: Enabled, Filter: {Prefix: tmp/}, Expiration: {Days: 7}}
  - name: site
    policy: download
    seed: site
policies:
  - name: uploads
    document:
      Version: "2012-10-17"
      Statement:
        - {Effect: Allow, Action: "s3:*", Resource: ["arn:aws:s3:::uploads", "arn:aws:s3:::uploads/*"]}
users:
  - {name: app, policies: [uploads]}
keys:
  - {access_key: app, user: app, secret_key: "${APP_SECRET_KEY}"}
