# The part of MinIO's admin API that BleepStore implements. tests/unit/admin/test_minio_openapi.py checks that this
# document matches the table of operations.
openapi: 3.1.0

info:
  title: MinIO's admin API in BleepStore
  summary: The operations that `mc admin`, `mc quota` and minio-py's MinioAdmin call.
  version: 0.41.0
  license: {name: MIT, identifier: MIT}
  description: |
    Sign requests with AWS Signature Version 4 for the service `s3` and an empty region.

    Bodies of type `application/octet-stream` are JSON, encrypted with a key derived from the caller's secret key.
    `minio/crypto.py` in minio-py describes the format.

    The caller needs one of the actions in `x-iam-action`.

servers:
  - {url: /minio/admin/v3, description: This server.}

security: [{signature: []}]

paths:

  /add-user:
    put:
      operationId: MinioAddUser
      description: Create a user whose access key is the user's name, or change that user's secret key.
      x-iam-action: [admin:CreateUser]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {$ref: '#/components/schemas/NewUser'}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /list-users:
    get:
      operationId: MinioListUsers
      description: >-
        List the users by name.
      x-iam-action: [admin:ListUsers]
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/Users'}}
        default: {$ref: '#/components/responses/Error'}

  /user-info:
    get:
      operationId: MinioUserInfo
      description: >-
        Describe a user.
      x-iam-action: [admin:GetUser]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/User'}}
        default: {$ref: '#/components/responses/Error'}

  /remove-user:
    delete:
      operationId: MinioRemoveUser
      description: Delete a user and everything that belongs to them.
      x-iam-action: [admin:DeleteUser]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /set-user-status:
    put:
      operationId: MinioSetUserStatus
      description: >-
        Enable or disable a user.
      x-iam-action: [admin:EnableUser, admin:DisableUser]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
        - {name: status, in: query, required: true, schema: {enum: [enabled, disabled]}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /update-group-members:
    put:
      operationId: MinioUpdateGroupMembers
      description: >-
        Add users to a group, creating it if necessary. The same operation removes users, or deletes an empty group.
      x-iam-action: [admin:AddUserToGroup, admin:RemoveUserFromGroup]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/GroupMembers'}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /groups:
    get:
      operationId: MinioGroups
      description: >-
        List the names of the groups.
      x-iam-action: [admin:ListGroups]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Names'}}
        default: {$ref: '#/components/responses/Error'}

  /group:
    get:
      operationId: MinioGroup
      description: >-
        Describe a group.
      x-iam-action: [admin:GetGroup]
      parameters:
        - {name: group, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Group'}}
        default: {$ref: '#/components/responses/Error'}

  /set-group-status:
    put:
      operationId: MinioSetGroupStatus
      description: >-
        Enable or disable a group.
      x-iam-action: [admin:EnableGroup, admin:DisableGroup]
      parameters:
        - {name: group, in: query, required: true, schema: {type: string}}
        - {name: status, in: query, required: true, schema: {enum: [enabled, disabled]}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /add-canned-policy:
    put:
      operationId: MinioAddCannedPolicy
      description: Create a policy, or replace its document.
      x-iam-action: [admin:CreatePolicy]
      parameters:
        - {name: name, in: query, required: true, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/Policy'}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /remove-canned-policy:
    delete:
      operationId: MinioRemoveCannedPolicy
      description: Delete a policy that is not attached to anybody.
      x-iam-action: [admin:DeletePolicy]
      parameters:
        - {name: name, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /list-canned-policies:
    get:
      operationId: MinioListCannedPolicies
      description: >-
        List the policies by name.
      x-iam-action: [admin:ListUserPolicies, admin:GetPolicy]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Policies'}}
        default: {$ref: '#/components/responses/Error'}

  /info-canned-policy:
    get:
      operationId: MinioInfoCannedPolicy
      description: Return a policy. With v=2, also return its name and dates.
      x-iam-action: [admin:GetPolicy]
      parameters:
        - {name: name, in: query, required: true, schema: {type: string}}
        - {name: v, in: query, required: false, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/PolicyInfo'}}
        default: {$ref: '#/components/responses/Error'}

  /set-user-or-group-policy:
    put:
      operationId: MinioSetUserOrGroupPolicy
      description: Replace all policies of a user or a group with the given ones.
      x-iam-action: [admin:AttachUserOrGroupPolicy, admin:UpdatePolicyAssociation]
      parameters:
        - {name: userOrGroup, in: query, required: true, schema: {type: string}}
        - {name: isGroup, in: query, required: false, schema: {type: string}}
        - {name: policyName, in: query, required: false, schema: {type: string}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /idp/builtin/policy/attach:
    post:
      operationId: MinioIdpBuiltinPolicyAttach
      description: Attach policies to a user or a group.
      x-iam-action: [admin:AttachUserOrGroupPolicy, admin:UpdatePolicyAssociation]
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {$ref: '#/components/schemas/PolicyChange'}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/PolicyChanged'}}
        default: {$ref: '#/components/responses/Error'}

  /idp/builtin/policy/detach:
    post:
      operationId: MinioIdpBuiltinPolicyDetach
      description: Detach policies from a user or a group.
      x-iam-action: [admin:AttachUserOrGroupPolicy, admin:UpdatePolicyAssociation]
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {$ref: '#/components/schemas/PolicyChange'}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/PolicyChanged'}}
        default: {$ref: '#/components/responses/Error'}

  /idp/builtin/policy-entities:
    get:
      operationId: MinioIdpBuiltinPolicyEntities
      description: List the policies attached to users and groups. Each parameter may be repeated.
      x-iam-action: [admin:ListUserPolicies]
      parameters:
        - {name: user, in: query, required: false, schema: {type: array, items: {type: string}}}
        - {name: group, in: query, required: false, schema: {type: array, items: {type: string}}}
        - {name: policy, in: query, required: false, schema: {type: array, items: {type: string}}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/PolicyEntities'}}
        default: {$ref: '#/components/responses/Error'}

  /add-service-account:
    put:
      operationId: MinioAddServiceAccount
      description: >-
        Create an access key.
      x-iam-action: [admin:CreateServiceAccount]
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {$ref: '#/components/schemas/NewAccessKey'}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/Credentials'}}
        default: {$ref: '#/components/responses/Error'}

  /update-service-account:
    post:
      operationId: MinioUpdateServiceAccount
      description: Update an access key. Only the fields in the request are changed.
      x-iam-action: [admin:UpdateServiceAccount]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {$ref: '#/components/schemas/AccessKeyChange'}}
      responses:
        '204':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /delete-service-account:
    delete:
      operationId: MinioDeleteServiceAccount
      description: >-
        Delete an access key.
      x-iam-action: [admin:RemoveServiceAccount]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
      responses:
        '204':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /info-service-account:
    get:
      operationId: MinioInfoServiceAccount
      description: >-
        Describe an access key.
      x-iam-action: [admin:ListServiceAccounts]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/AccessKey'}}
        default: {$ref: '#/components/responses/Error'}

  /info-access-key:
    get:
      operationId: MinioInfoAccessKey
      description: Describe an access key. Newer releases of mc call this instead of /info-service-account.
      x-iam-action: [admin:ListServiceAccounts]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/AccessKey'}}
        default: {$ref: '#/components/responses/Error'}

  /list-service-accounts:
    get:
      operationId: MinioListServiceAccounts
      description: >-
        List the access keys of a user, or of the caller.
      x-iam-action: [admin:ListServiceAccounts]
      parameters:
        - {name: user, in: query, required: false, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/AccessKeys'}}
        default: {$ref: '#/components/responses/Error'}

  /list-access-keys-bulk:
    get:
      operationId: MinioListAccessKeysBulk
      description: >-
        List the access keys of all users, of those that `users` names, or of the caller.
      x-iam-action: [admin:ListServiceAccounts]
      parameters:
        - {name: all, in: query, required: false, schema: {type: string}}
        - {name: users, in: query, required: false, schema: {type: array, items: {type: string}}}
        - {name: listType, in: query, required: false, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/AccessKeysByUser'}}
        default: {$ref: '#/components/responses/Error'}

  /temporary-account-info:
    get:
      operationId: MinioTemporaryAccountInfo
      description: Always returns 404, because the access keys of sessions are not stored.
      x-iam-action: [admin:ListTemporaryAccounts, admin:ListServiceAccounts]
      parameters:
        - {name: accessKey, in: query, required: true, schema: {type: string}}
      responses:
        default: {$ref: '#/components/responses/Error'}

  /set-bucket-quota:
    put:
      operationId: MinioSetBucketQuota
      description: Limit the size of a bucket in bytes. A size of 0 removes the limit.
      x-iam-action: [admin:SetBucketQuota]
      parameters:
        - {name: bucket, in: query, required: true, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/Quota'}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /get-bucket-quota:
    get:
      operationId: MinioGetBucketQuota
      description: >-
        Return the quota of a bucket.
      x-iam-action: [admin:GetBucketQuota]
      parameters:
        - {name: bucket, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Quota'}}
        default: {$ref: '#/components/responses/Error'}

  /trace:
    get:
      operationId: MinioTrace
      description: Stream the finished requests of all workers and nodes, as lines of JSON, for `mc admin trace`.
      x-iam-action: [admin:ServerTrace]
      parameters:
        - {name: s3, in: query, required: false, schema: {type: string}}
        - {name: err, in: query, required: false, schema: {type: string}}
        - {name: threshold, in: query, required: false, schema: {type: string}}
      responses:
        '200':
          description: An endless response.
          content:
            text/event-stream: {schema: {type: string}}
        default: {$ref: '#/components/responses/Error'}

  /datausageinfo:
    get:
      operationId: MinioDatausageinfo
      description: Return the size and the number of objects and versions of each bucket, for `mc stat`.
      x-iam-action: [admin:DataUsageInfo]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {type: object}}
        default: {$ref: '#/components/responses/Error'}

  /set-remote-target:
    put:
      operationId: MinioSetRemoteTarget
      description: Check a remote bucket and register it as a target of replication. The body is encrypted JSON.
      x-iam-action: [admin:SetBucketTarget]
      parameters:
        - {name: bucket, in: query, required: true, schema: {type: string}}
        - {name: update, in: query, required: false, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {type: object}}
      responses:
        '200':
          description: The target's ARN.
          content:
            application/json: {schema: {type: string}}
        default: {$ref: '#/components/responses/Error'}

  /list-remote-targets:
    get:
      operationId: MinioListRemoteTargets
      description: List a bucket's remote targets, without their secret keys.
      x-iam-action: [admin:GetBucketTarget]
      parameters:
        - {name: bucket, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {type: array, items: {type: object}}}
        default: {$ref: '#/components/responses/Error'}

  /remove-remote-target:
    delete:
      operationId: MinioRemoveRemoteTarget
      description: Remove a remote target that no rule uses.
      x-iam-action: [admin:SetBucketTarget]
      parameters:
        - {name: bucket, in: query, required: true, schema: {type: string}}
        - {name: arn, in: query, required: true, schema: {type: string}}
      responses:
        '204':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /info:
    get:
      operationId: MinioInfo
      description: Return the server's usage and uptime, and a cluster's nodes and disks. Without a quorum, the usage is absent.
      x-iam-action: [admin:ServerInfo]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Info'}}
        default: {$ref: '#/components/responses/Error'}

  /set-config-kv:
    put:
      operationId: MinioSetConfigKv
      description: Create or change a notification target. The caller also needs admin:SetBucketTarget.
      x-iam-action: [admin:ConfigUpdate]
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {$ref: '#/components/schemas/TargetLines'}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /get-config-kv:
    get:
      operationId: MinioGetConfigKv
      description: Return one notification target, or all of a kind, without their secrets.
      x-iam-action: [admin:ConfigUpdate]
      parameters:
        - {name: key, in: query, required: true, schema: {type: string}}
      responses:
        '200':
          description: Done.
          content:
            application/octet-stream: {schema: {$ref: '#/components/schemas/TargetLines'}}
        default: {$ref: '#/components/responses/Error'}

  /del-config-kv:
    delete:
      operationId: MinioDelConfigKv
      description: Remove a notification target, or clear the named keys. The caller also needs admin:SetBucketTarget.
      x-iam-action: [admin:ConfigUpdate]
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {$ref: '#/components/schemas/TargetLines'}}
      responses:
        '200':
          description: Done.
        default: {$ref: '#/components/responses/Error'}

  /service:
    post:
      operationId: MinioService
      description: Confirm the action restart without restarting, because changes apply at once. Other actions get 501.
      x-iam-action: [admin:ServiceRestart, admin:ServiceStop]
      parameters:
        - {name: action, in: query, required: true, schema: {type: string}}
        - {name: dry-run, in: query, required: false, schema: {type: string}}
      responses:
        '200':
          description: Confirmed.
          content:
            application/json: {schema: {type: object}}
        default: {$ref: '#/components/responses/Error'}

components:
  securitySchemes:
    signature: {type: apiKey, in: header, name: Authorization, description: AWS Signature Version 4.}

  responses:
    Error:
      description: The request was rejected.
      content:
        application/json: {schema: {$ref: '#/components/schemas/Error'}}

  schemas:
    Error:
      type: object
      properties:
        Code: {type: string}
        Message: {type: string}
        Resource: {type: string}
        RequestId: {type: string}
        HostId: {type: string}
      required: [Code, Message, Resource, RequestId, HostId]

    TargetLines:
      type: string
      description: Encrypted text instead of JSON, with one line for each target. A request has one line.
      examples: ['notify_webhook:primary endpoint=https://example.com/events']

    NewUser:
      type: object
      properties:
        secretKey: {type: string}
        status: {type: string}
      required: [secretKey]

    User:
      type: object
      properties:
        status: {type: string}
        policyName: {type: string}
        memberOf: {type: array, items: {type: string}}
        updatedAt: {type: string, format: date-time}
      required: [status, policyName, memberOf, updatedAt]

    Group:
      type: object
      properties:
        name: {type: string}
        status: {type: string}
        members: {type: array, items: {type: string}}
        policy: {type: string}
        updatedAt: {type: string, format: date-time}
      required: [name, status, members, policy, updatedAt]

    GroupMembers:
      type: object
      properties:
        group: {type: string}
        members: {type: array, items: {type: string}}
        isRemove: {type: boolean}
      required: [group]

    PolicyChange:
      type: object
      properties:
        policies: {type: array, items: {type: string}}
        user: {type: string}
        group: {type: string}
      required: [policies]

    PolicyChanged:
      type: object
      properties:
        policiesAttached: {type: array, items: {type: string}}
        policiesDetached: {type: array, items: {type: string}}
        updatedAt: {type: string, format: date-time}
      required: [updatedAt]

    NewAccessKey:
      type: object
      properties:
        accessKey: {type: string}
        secretKey: {type: string}
        targetUser: {type: string}
        name: {type: string}
        description: {type: string}
        comment: {type: string}
        policy: {$ref: '#/components/schemas/Policy'}
        expiration: {type: string, format: date-time}

    AccessKeyChange:
      type: object
      properties:
        newStatus: {type: string}
        newSecretKey: {type: string}
        newName: {type: string}
        newDescription: {type: string}
        newPolicy: {$ref: '#/components/schemas/Policy'}
        newExpiration: {type: string, format: date-time}

    AccessKey:
      type: object
      properties:
        accessKey: {type: string}
        parentUser: {type: string}
        accountStatus: {type: string}
        impliedPolicy: {type: boolean}
        name: {type: string}
        description: {type: string}
        expiration: {type: string, format: date-time}
        policy: {type: string}
      required: [accessKey, parentUser, accountStatus, impliedPolicy, name, description, expiration]

    Quota:
      type: object
      properties:
        quota: {type: integer, minimum: 0}
        size: {type: integer, minimum: 0}
        quotatype: {type: string}
      required: [quota]

    Names: {type: array, items: {type: string}}

    Users: {type: object, additionalProperties: {$ref: '#/components/schemas/User'}}

    Policy: {type: object, description: "The policy document, in JSON."}

    Policies: {type: object, additionalProperties: {$ref: '#/components/schemas/Policy'}}

    PolicyInfo:
      anyOf:
        - {$ref: '#/components/schemas/Policy'}
        - type: object
          properties:
            PolicyName: {type: string}
            Policy: {$ref: '#/components/schemas/Policy'}
            CreateDate: {type: string, format: date-time}
            UpdateDate: {type: string, format: date-time}
          required: [PolicyName, Policy, CreateDate, UpdateDate]

    GroupPolicies:
      type: object
      properties:
        group: {type: string}
        policies: {$ref: '#/components/schemas/Names'}
      required: [group, policies]

    PolicyEntities:
      type: object
      properties:
        timestamp: {type: string, format: date-time}
        userMappings:
          type: array
          items:
            type: object
            properties:
              user: {type: string}
              policies: {$ref: '#/components/schemas/Names'}
              memberOfMappings: {type: array, items: {$ref: '#/components/schemas/GroupPolicies'}}
        groupMappings: {type: array, items: {$ref: '#/components/schemas/GroupPolicies'}}
        policyMappings:
          type: array
          items:
            type: object
            properties:
              policy: {type: string}
              users: {$ref: '#/components/schemas/Names'}
              groups: {$ref: '#/components/schemas/Names'}
      required: [timestamp]

    Credentials:
      type: object
      properties:
        credentials:
          type: object
          properties:
            accessKey: {type: string}
            secretKey: {type: string}
            sessionToken: {type: string}
            expiration: {type: string, format: date-time, description: A date in 1970 if the key does not expire.}
      required: [credentials]

    AccessKeys:
      type: object
      properties:
        accounts: {type: array, items: {$ref: '#/components/schemas/AccessKey'}}
      required: [accounts]

    AccessKeysByUser:
      type: object
      additionalProperties:
        type: object
        properties:
          serviceAccounts: {type: array, items: {$ref: '#/components/schemas/AccessKey'}}
          stsKeys: {type: array, maxItems: 0}

    Count:
      type: object
      properties:
        count: {type: integer, minimum: 0}
      required: [count]

    Info:
      type: object
      properties:
        mode: {enum: [online, offline]}
        buckets: {$ref: '#/components/schemas/Count'}
        objects: {$ref: '#/components/schemas/Count'}
        versions: {$ref: '#/components/schemas/Count'}
        usage:
          type: object
          properties:
            size: {type: integer, minimum: 0}
        sqsARN: {type: array, items: {type: string}}
        backend: {type: object}
        servers: {type: array, items: {type: object}}
      required: [mode, backend, servers]
