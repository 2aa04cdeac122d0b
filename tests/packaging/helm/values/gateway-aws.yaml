# Object data in another S3-compatible service, and metadata on the pod's volume.
mode: gateway
storage:
  backend: aws
  aws: {bucket: our-objects, prefix: bleepstore/, region: eu-west-1, endpointUrl: "https://s3.example.com", usePathStyle: true, existingSecret: aws-keys}
networkPolicy: {enabled: true}
