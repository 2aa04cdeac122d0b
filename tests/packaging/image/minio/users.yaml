# A Compose file whose application has its own user. A second container waits for the server, and then creates the
# bucket, the policy and the user.
services:
  minio:
    image: minio/minio:latest
    command: server /data --console-address ":9001"
    environment:
      MINIO_ROOT_USER: minio
      MINIO_ROOT_PASSWORD: minio-secret-123
    volumes:
      - minio-data:/data

  setup:
    image: minio/mc:latest
    depends_on:
      - minio
    entrypoint: >
      /bin/sh -c "
      until (/usr/bin/mc alias set store http://minio:9000 minio minio-secret-123) do echo 'waiting' && sleep 1; done;
      /usr/bin/mc mb --ignore-existing store/uploads;
      /usr/bin/mc anonymous set download store/uploads;
      printf '{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":{\"AWS\":[\"*\"]},\"Action\":[\"s3:*\"],\"Resource\":[\"arn:aws:s3:::uploads\",\"arn:aws:s3:::uploads/*\"]}]}' > /tmp/uploads.json;
      /usr/bin/mc admin policy create store uploads /tmp/uploads.json;
      /usr/bin/mc admin user add store webapp webapp-secret-456;
      /usr/bin/mc admin policy attach store uploads --user webapp;
      exit 0;
      "

  app:
    image: app:latest
    depends_on:
      setup:
        condition: service_completed_successfully
    environment:
      AWS_ACCESS_KEY_ID: webapp
      AWS_SECRET_ACCESS_KEY: webapp-secret-456
      AWS_DEFAULT_REGION: us-east-1
      S3_ENDPOINT: http://minio:9000

volumes:
  minio-data:
