# A Compose file with a group, and an access key that a policy restricts. Its setup script stops at the first error,
# and runs again on a second start.
services:
  minio:
    image: minio/minio:latest
    command: ["server", "/data"]
    environment:
      - MINIO_ROOT_USER=minio
      - MINIO_ROOT_PASSWORD=minio-secret-123
    healthcheck:
      test: ["CMD", "mc", "ready", "local"]
      interval: 1s
      retries: 100

  setup:
    image: minio/mc:latest
    depends_on:
      minio:
        condition: service_healthy
    environment:
      - MINIO_ROOT_USER=minio
      - MINIO_ROOT_PASSWORD=minio-secret-123
    entrypoint: ["/bin/sh", "-ec"]
    command:
      - |
        mc alias set store http://minio:9000 "$$MINIO_ROOT_USER" "$$MINIO_ROOT_PASSWORD"
        for bucket in uploads backups; do
          mc mb -p "store/$$bucket"
        done
        mc anonymous set download store/uploads
        mc version enable store/backups
        mc quota set store/backups --size 10GiB
        cat > /tmp/uploads.json <<END
        {
          "Version": "2012-10-17",
          "Statement": [
            {"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetBucketLocation"], "Resource": ["arn:aws:s3:::uploads"]},
            {"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"], "Resource": ["arn:aws:s3:::uploads/*"]}
          ]
        }
        END
        mc admin user add store team team-secret-789
        mc admin group add store developers team
        mc admin policy attach store readwrite --group developers
        if ! mc admin user svcacct info store webapp-key > /dev/null 2>&1; then
          mc admin user svcacct add store team --access-key webapp-key --secret-key webapp-secret-456 --policy /tmp/uploads.json
        fi
        mc admin user info store team

  app:
    image: app:latest
    depends_on:
      setup:
        condition: service_completed_successfully
    environment:
      AWS_ACCESS_KEY_ID: webapp-key
      AWS_SECRET_ACCESS_KEY: webapp-secret-456
      AWS_DEFAULT_REGION: us-east-1
      S3_ENDPOINT: http://minio:9000
