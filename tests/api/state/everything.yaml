policies:
  - name: home
    description: One folder each
    document: &home
      Version: 2012-10-17
      Statement: [{Effect: Allow, Action: "s3:*", Resource: "arn:aws:s3:::site/${aws:username}/*"}]
groups:
  - {name: staff, policies: [home], path: /teams/}
  - {name: former, enabled: false, inline_policies: {own: *home}}
users:
  - {name: app, groups: [staff], boundary: readwrite, tags: {cost: "$${CENTRE}"}, quota: {max_bytes: 1MiB}}
roles:
  - name: reader
    trust: {Statement: [{Effect: Allow, Action: "sts:AssumeRole", Principal: {AWS: "*"}}]}
    policies: [readonly]
    session_max_s: 7200
keys:
  - {access_key: app-key, user: app, secret_key: 01234567012, label: web, expires: 2099-01-01}
  - {access_key: old-key, user: root, secret_key: an-old-secret, enabled: false, policy: *home, inherited_policies: [[readonly]]}
targets:
  - {name: hook, type: webhook, url: "${HOOK}", auth_token: a-secret-token}
buckets:
  - name: site
    versioning: true
    tags: {year: 2024, ключ: é}
    quota: {max_objects: 100}
    trash: {keep: 7d, max_bytes: 1GiB}
    policy: download
    acl: [{Grantee: {Type: Group, URI: "http://acs.amazonaws.com/groups/global/AllUsers"}, Permission: READ}]
    public_access_block: {BlockPublicAcls: true, IgnorePublicAcls: false, BlockPublicPolicy: true, RestrictPublicBuckets: false}
    ownership: {Rules: [{ObjectOwnership: BucketOwnerPreferred}]}
    encryption: {Rules: [{ApplyServerSideEncryptionByDefault: {SSEAlgorithm: AES256}, BucketKeyEnabled: false}]}
    cors: {CORSRules: [{AllowedMethods: [GET, PUT], AllowedOrigins: ["*"], MaxAgeSeconds: 60}]}
    website:
      IndexDocument: {Suffix: index.html}
      RoutingRules: [{Condition: {KeyPrefixEquals: "a&b/"}, Redirect: {ReplaceKeyPrefixWith: new/}}]
    lifecycle:
      TransitionDefaultMinimumObjectSize: varies_by_storage_class
      Rules: [{ID: tmp, Status: Enabled, Filter: {And: {Prefix: tmp/, Tags: [{Key: a, Value: b}]}}, Expiration: {Days: 7}}]
    logging: {LoggingEnabled: {TargetBucket: vault, TargetPrefix: logs/}}
    notifications: {QueueConfigurations: [{QueueArn: "arn:minio:sqs::hook:webhook", Events: ["s3:ObjectCreated:*"]}]}
    accelerate: {Status: Enabled}
    abac: {Status: Enabled}
    inventory:
      - Id: all
        IsEnabled: false
        IncludedObjectVersions: All
        Schedule: {Frequency: Daily}
        OptionalFields: [Size]
        Destination: {S3BucketDestination: {Bucket: "arn:aws:s3:::vault", Format: CSV}}
    analytics: [{Id: ages, StorageClassAnalysis: {}}]
    metrics: [{Id: images, Filter: {Prefix: images/}}]
    replication: {Role: any, Rules: [{Status: Enabled, Prefix: copied/, Destination: {Bucket: "arn:aws:s3:::vault"}}]}
  - name: vault
    versioning: Enabled
  - name: worm
    object_lock: {Rule: {DefaultRetention: {Mode: GOVERNANCE, Days: 1}}}
    request_payment: {Payer: Requester}
    lifecycle: {Rules: [{Status: Enabled, Filter: {}, Expiration: {Date: 2099-01-01}}]}
