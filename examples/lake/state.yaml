# yaml-language-server: $schema=../../schemas/state.schema.json
buckets:
  - {name: lake, trash: 7d}
policies:
  - name: sales
    document:
      Version: "2012-10-17"
      Statement:
        - Effect: Allow
          Action: ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]
          Resource: ["arn:aws:s3:::lake/sales/*", "arn:aws:s3:::lake/.iceberg/sales/*"]
        - Effect: Allow
          Action: s3:ListBucket
          Resource: arn:aws:s3:::lake
          Condition: {StringLike: {"s3:prefix": ["sales/*", ".iceberg/*"]}}
users:
  - {name: analyst, policies: [sales]}
keys:
  - {access_key: analyst, user: analyst, secret_key: "${ANALYST_SECRET_KEY}"}
