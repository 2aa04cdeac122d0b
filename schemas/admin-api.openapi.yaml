# The administration API, as an OpenAPI document. tests/api/admin/test_openapi.py checks that it matches the routes and
# their responses.
openapi: 3.1.0

info:
  title: BleepStore Administration API
  summary: Users, groups, policies, access keys, buckets, and the state of the server.
  version: 0.41.0
  license: {name: MIT, identifier: MIT}
  description: |
    The server offers this API only at the address in `server.admin_bind`.

    **Authentication.** Send the token from `auth.admin_token` as `Authorization: Bearer …`, or sign the request,
    including its body, with AWS Signature Version 4 for the service `s3` or `bleepstore`. Unsigned requests get 401.

    **Permissions.** The root user may call every operation. Other users need a policy that allows one of the actions in
    `x-iam-action`, and get 403 without one. The policy `consoleAdmin` allows all of these actions. A policy that denies
    the same operation in IAM denies it here too. An access key inherits the policies and the expiry of the credentials
    that create or change it.

    **Pagination.** A listing has at most `limit` entries. If there are more, `next` is not null. Send its value as
    `after` to get the next page.

    **Errors** have a code, a message and the request id. The id is also in the header `x-amz-request-id` and in the
    server's log. Unknown fields and parameters are rejected.

servers:
  - {url: /, description: This server.}

security: [{token: []}, {signature: []}]

tags:
  - {name: Server}
  - {name: Cluster, description: These operations need no quorum. They return 404 on a server that is not a node of a cluster.}
  - {name: Users}
  - {name: Groups}
  - {name: Roles}
  - {name: Policies}
  - {name: Access keys}
  - {name: Buckets}
  - {name: Events, description: "The change feed, its consumers, and their dead letters."}
  - {name: Replication}
  - {name: Rewind and fork, description: "The caller also needs the S3 permissions for each key. Poll GetBucketJob until `ended` is set, and check `state` and `obstacles`."}
  - {name: Trash, description: "What a bucket has lost. Only root sees the trash of a deleted bucket."}
  - {name: Tables, description: Iceberg tables.}
  - {name: Origins, description: "Buckets that serve existing data. After a request, poll GetBucketOrigin until `pending` is null, and check `refusal` and `state`."}
  - {name: Declared state, description: "Only the root user may call these, except to apply policies, users and keys."}

paths:

  /admin/status:
    get:
      operationId: GetStatus
      tags: [Server]
      summary: GetStatus
      description: Returns the state of the server, its components and its background tasks.
      x-iam-action: [admin:ServerInfo]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Status'}}
        default: {$ref: '#/components/responses/Error'}

  /admin/requests/running:
    get:
      operationId: ListRunningRequests
      tags: [Server]
      summary: ListRunningRequests
      description: Returns the running requests of all workers and nodes.
      x-iam-action: [admin:ServerTrace]
      parameters:
        - {$ref: '#/components/parameters/WatchedUser'}
        - {$ref: '#/components/parameters/WatchedBucket'}
        - {$ref: '#/components/parameters/WatchedOperation'}
        - {$ref: '#/components/parameters/WatchedMinMs'}
        - {$ref: '#/components/parameters/WatchedHeaders'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/RunningRequests'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/requests/finished:
    get:
      operationId: ListFinishedRequests
      tags: [Server]
      summary: ListFinishedRequests
      description: >-
        Returns the requests that have finished on any worker or node since the last call with the same `watcher`. The
        first call only starts the queues. Call again at once if a worker `has_more`, and otherwise within 30 seconds.
      x-iam-action: [admin:ServerTrace]
      parameters:
        - {name: watcher, in: query, required: true, description: A random id that the caller chooses., schema: {type: string, pattern: '^[0-9A-Za-z_-]{16,64}$'}}
        - {name: errors, in: query, description: Only requests that have failed or were cut short., schema: {type: boolean}}
        - {$ref: '#/components/parameters/WatchedUser'}
        - {$ref: '#/components/parameters/WatchedBucket'}
        - {$ref: '#/components/parameters/WatchedOperation'}
        - {$ref: '#/components/parameters/WatchedMinMs'}
        - {$ref: '#/components/parameters/WatchedHeaders'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/FinishedRequests'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/config:
    get:
      operationId: GetConfig
      tags: [Server]
      summary: GetConfig
      description: Returns all settings with their sources. Secrets are masked.
      x-iam-action: [admin:ConfigUpdate]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Settings'}}
        default: {$ref: '#/components/responses/Error'}

  /admin/metrics:
    get:
      operationId: GetMetrics
      tags: [Server]
      summary: GetMetrics
      description: Returns the metrics as JSON, or as text if the header `Accept` asks for `text/plain` or OpenMetrics, as Prometheus does.
      x-iam-action: [admin:Prometheus]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Metrics'}}
            text/plain: {schema: {type: string}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/audit:
    get:
      operationId: ListAuditEntries
      tags: [Server]
      summary: ListAuditEntries
      description: Returns entries of this node's audit files, newest first. One call reads up to 4 MiB of one file.
      x-iam-action: [admin:ReadAuditLog]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
        - {name: text, in: query, description: Return only entries that contain this text., schema: {type: string}}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/AuditEntries'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/storage/status:
    get:
      operationId: GetStorageStatus
      tags: [Server]
      summary: GetStorageStatus
      description: Returns the state of the metadata store and of each backend, including the disk that each is on.
      x-iam-action: [admin:StorageInfo]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/StorageStatus'}}
        default: {$ref: '#/components/responses/Error'}

  /admin/storage/stats:
    get:
      operationId: GetStorageStats
      tags: [Server]
      summary: GetStorageStats
      description: Returns the total usage of all buckets, and the largest buckets by size.
      x-iam-action: [admin:StorageInfo, admin:DataUsageInfo]
      parameters:
        - {$ref: '#/components/parameters/Largest'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/StorageStats'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/cluster/status:
    get:
      operationId: GetClusterStatus
      tags: [Cluster]
      summary: GetClusterStatus
      description: Returns the state of the nodes and disks, and whether a node can be stopped now.
      x-iam-action: [admin:ServerInfo]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/ClusterStatus'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/cluster/nodes:
    get:
      operationId: ListClusterNodes
      tags: [Cluster]
      summary: ListClusterNodes
      description: Lists the members of the cluster with their states.
      x-iam-action: [admin:ServerInfo]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/ClusterNodes'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/cluster/raft/stats:
    get:
      operationId: GetRaftStats
      tags: [Cluster]
      summary: GetRaftStats
      description: Returns each node's view of the Raft cluster.
      x-iam-action: [admin:ServerInfo]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/RaftViews'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/cluster/raft/snapshot:
    post:
      operationId: TakeRaftSnapshot
      tags: [Cluster]
      summary: TakeRaftSnapshot
      description: Makes each node compact its Raft log, and returns the outcome for each.
      x-iam-action: [admin:ConfigUpdate]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/RaftSnapshots'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/events:
    get:
      operationId: ListEvents
      tags: [Events]
      summary: ListEvents
      description: >-
        Returns the events of up to `limit` changes in the feed. The status is 404 if the feed is off, and 410 if the
        changes after the position are no longer kept.
      x-iam-action: [admin:ReadEvents]
      parameters:
        - {name: after, in: query, description: A position. The default is the start of what is kept., schema: {type: integer, minimum: 0}}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/EventPage'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '410': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/feed:
    get:
      operationId: GetFeedStatus
      tags: [Events]
      summary: GetFeedStatus
      description: >-
        Returns the extent of the feed, and the backlog and last error of each consumer.
      x-iam-action: [admin:ServerInfo]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/FeedStatus'}}
        default: {$ref: '#/components/responses/Error'}

  /admin/feed/consumers/{name}/backlog:
    delete:
      operationId: DropBacklog
      tags: [Events]
      summary: DropBacklog
      description: >-
        Makes a consumer skip all changes so far, within about 30 seconds. On a server whose queue is off, dropping the
        backlog of `queue` also removes that consumer.
      x-iam-action: [admin:DropEvents]
      parameters:
        - {$ref: '#/components/parameters/name'}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Dropped'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/dead-letters:
    get:
      operationId: ListDeadLetters
      tags: [Events]
      summary: ListDeadLetters
      description: >-
        Lists one consumer's refused events, oldest first. A page has at most 100.
      x-iam-action: [admin:ReadEvents]
      parameters:
        - {$ref: '#/components/parameters/OfConsumer'}
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/DeadLetterPage'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/dead-letters/{position}:
    delete:
      operationId: DiscardDeadLetter
      tags: [Events]
      summary: DiscardDeadLetter
      description: >-
        Deletes a dead letter without sending it.
      x-iam-action: [admin:DropEvents]
      parameters:
        - {$ref: '#/components/parameters/position'}
        - {$ref: '#/components/parameters/OfConsumer'}
      responses:
        '204': {description: Done.}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/dead-letters/{position}/resend:
    post:
      operationId: ResendDeadLetter
      tags: [Events]
      summary: ResendDeadLetter
      description: >-
        Sends a dead letter, and deletes it when the broker has confirmed it. Otherwise the status is 502.
      x-iam-action: [admin:ResendEvents]
      parameters:
        - {$ref: '#/components/parameters/OfConsumer'}
        - {$ref: '#/components/parameters/position'}
      responses:
        '204': {description: Done.}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '502': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/users:
    get:
      operationId: ListUsers
      tags: [Users]
      summary: ListUsers
      description: Lists all users by name, including those defined in the configuration.
      x-iam-action: [admin:ListUsers]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/UserPage'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateUser
      tags: [Users]
      summary: CreateUser
      description: >-
        Creates a user. Setting `policies` or `groups` also requires permission to attach policies or to change groups.
      x-iam-action: [admin:CreateUser]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NewUser'}}}
      responses:
        '201':
          description: Created.
          content:
            application/json: {schema: {$ref: '#/components/schemas/User'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/users/{name}:
    parameters:
      - {$ref: '#/components/parameters/name'}
    get:
      operationId: GetUser
      tags: [Users]
      summary: GetUser
      description: Returns a user.
      x-iam-action: [admin:GetUser]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/User'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: UpdateUser
      tags: [Users]
      summary: UpdateUser
      description: Enables or disables a user and all their access keys.
      x-iam-action: [admin:EnableUser, admin:DisableUser]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Switch'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/User'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: DeleteUser
      tags: [Users]
      summary: DeleteUser
      description: >-
        Deletes a user and their access keys. Their buckets and objects remain, because these belong to the account.
      x-iam-action: [admin:DeleteUser]
      responses:
        '204': {description: Done.}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/users/{name}/sessions:
    parameters:
      - {$ref: '#/components/parameters/name'}
    delete:
      operationId: RevokeUserSessions
      tags: [Users]
      summary: RevokeUserSessions
      description: >-
        Revokes all temporary credentials issued to a user so far, including those for roles. Access keys stay valid.
        The name `openid:all` stands for all users of identity providers.
      x-iam-action: [admin:DisableUser, admin:RemoveServiceAccount]
      responses:
        '204': {description: Done.}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/users/{name}/policies/{policy}:
    parameters:
      - {$ref: '#/components/parameters/name'}
      - {$ref: '#/components/parameters/policy'}
    put:
      operationId: AttachUserPolicy
      tags: [Users]
      summary: AttachUserPolicy
      description: Attaches a policy to a user.
      x-iam-action: [admin:AttachUserOrGroupPolicy, admin:UpdatePolicyAssociation]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/User'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: DetachUserPolicy
      tags: [Users]
      summary: DetachUserPolicy
      description: Detaches a policy from a user.
      x-iam-action: [admin:AttachUserOrGroupPolicy, admin:UpdatePolicyAssociation]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/User'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/groups/{name}/policies/{policy}:
    parameters:
      - {$ref: '#/components/parameters/name'}
      - {$ref: '#/components/parameters/policy'}
    put:
      operationId: AttachGroupPolicy
      tags: [Groups]
      summary: AttachGroupPolicy
      description: Attaches a policy to a group.
      x-iam-action: [admin:AttachUserOrGroupPolicy, admin:UpdatePolicyAssociation]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Group'}}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: DetachGroupPolicy
      tags: [Groups]
      summary: DetachGroupPolicy
      description: Detaches a policy from a group.
      x-iam-action: [admin:AttachUserOrGroupPolicy, admin:UpdatePolicyAssociation]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Group'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/groups:
    get:
      operationId: ListGroups
      tags: [Groups]
      summary: ListGroups
      description: Lists all groups by name.
      x-iam-action: [admin:ListGroups]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/GroupPage'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateGroup
      tags: [Groups]
      summary: CreateGroup
      description: Creates a group.
      x-iam-action: [admin:AddUserToGroup]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NewGroup'}}}
      responses:
        '201':
          description: Created.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Group'}}
        '400': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/groups/{name}:
    parameters:
      - {$ref: '#/components/parameters/name'}
    get:
      operationId: GetGroup
      tags: [Groups]
      summary: GetGroup
      description: Returns a group.
      x-iam-action: [admin:GetGroup]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Group'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: UpdateGroup
      tags: [Groups]
      summary: UpdateGroup
      description: Enables or disables a group. The policies of a disabled group do not apply.
      x-iam-action: [admin:EnableGroup, admin:DisableGroup]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Switch'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Group'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: DeleteGroup
      tags: [Groups]
      summary: DeleteGroup
      description: Deletes a group that has no members.
      x-iam-action: [admin:RemoveUserFromGroup]
      responses:
        '204': {description: Done.}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/groups/{name}/members:
    parameters:
      - {$ref: '#/components/parameters/name'}
    get:
      operationId: ListGroupMembers
      tags: [Groups]
      summary: ListGroupMembers
      description: Lists the users in a group by name.
      x-iam-action: [admin:GetGroup]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/MemberPage'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/groups/{name}/members/{user}:
    parameters:
      - {$ref: '#/components/parameters/name'}
      - {$ref: '#/components/parameters/user'}
    put:
      operationId: AddGroupMember
      tags: [Groups]
      summary: AddGroupMember
      description: Adds a user to a group.
      x-iam-action: [admin:AddUserToGroup]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Group'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: RemoveGroupMember
      tags: [Groups]
      summary: RemoveGroupMember
      description: Removes a user from a group.
      x-iam-action: [admin:RemoveUserFromGroup]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Group'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/policies:
    get:
      operationId: ListPolicies
      tags: [Policies]
      summary: ListPolicies
      description: Lists all policies by name, including the built-in ones.
      x-iam-action: [admin:ListUserPolicies, admin:GetPolicy]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/PolicyPage'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/policies/{name}:
    parameters:
      - {$ref: '#/components/parameters/name'}
    get:
      operationId: GetPolicy
      tags: [Policies]
      summary: GetPolicy
      description: Returns a policy with its document.
      x-iam-action: [admin:GetPolicy]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Policy'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: PutPolicy
      tags: [Policies]
      summary: PutPolicy
      description: >-
        Creates a policy, or replaces it wherever it is attached. The body is the policy document. The names of built-in
        policies are reserved.
      x-iam-action: [admin:CreatePolicy]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/PolicyDocument'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Policy'}}
        '400': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: DeletePolicy
      tags: [Policies]
      summary: DeletePolicy
      description: Deletes a policy that is not attached to any identity.
      x-iam-action: [admin:DeletePolicy]
      responses:
        '204': {description: Done.}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/policies/{name}/attachments:
    parameters:
      - {$ref: '#/components/parameters/name'}
    get:
      operationId: ListPolicyAttachments
      tags: [Policies]
      summary: ListPolicyAttachments
      description: >-
        Returns the names of all identities that have this policy attached or use it as their permissions boundary.
      x-iam-action: [admin:ListUserPolicies, admin:GetPolicy]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Attachments'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/roles:
    get:
      operationId: ListRoles
      tags: [Roles]
      summary: ListRoles
      description: Lists all roles by name, with their last use.
      x-iam-action: [admin:ListUsers]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/RolePage'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/credentials:
    get:
      operationId: ListCredentials
      tags: [Access keys]
      summary: ListCredentials
      description: Lists access keys by id, including those defined in the configuration. Secret keys are never listed.
      x-iam-action: [admin:ListServiceAccounts]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/OfUser'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/CredentialPage'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: CreateCredential
      tags: [Access keys]
      summary: CreateCredential
      description: Creates an access key for a user. The secret key is returned only in this response.
      x-iam-action: [admin:CreateServiceAccount]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NewCredential'}}}
      responses:
        '201':
          description: Created.
          content:
            application/json: {schema: {$ref: '#/components/schemas/NewCredentialWithSecret'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/credentials/{access_key}:
    parameters:
      - {$ref: '#/components/parameters/access_key'}
    get:
      operationId: GetCredential
      tags: [Access keys]
      summary: GetCredential
      description: Returns an access key without its secret.
      x-iam-action: [admin:ListServiceAccounts]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Credential'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: UpdateCredential
      tags: [Access keys]
      summary: UpdateCredential
      description: Updates an access key. Only the fields in the request are changed.
      x-iam-action: [admin:UpdateServiceAccount]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/CredentialChange'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Credential'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: DeleteCredential
      tags: [Access keys]
      summary: DeleteCredential
      description: Deletes an access key.
      x-iam-action: [admin:RemoveServiceAccount]
      responses:
        '204': {description: Done.}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets:
    get:
      operationId: ListBuckets
      tags: [Buckets]
      summary: ListBuckets
      description: Lists the buckets of all owners by name.
      x-iam-action: [admin:DataUsageInfo, admin:GetBucketQuota]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/Prefix'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketPage'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    get:
      operationId: GetBucket
      tags: [Buckets]
      summary: GetBucket
      description: Returns a bucket and its usage.
      x-iam-action: [admin:DataUsageInfo, admin:GetBucketQuota]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Bucket'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/reports:
    get:
      operationId: ListReports
      tags: [Buckets]
      summary: ListReports
      description: Lists inventories and analytics exports with the result of their last run, by bucket, kind and id.
      x-iam-action: [admin:InventoryControl, admin:DataUsageInfo]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
        - {name: bucket, in: query, description: Return only this bucket's reports., schema: {type: string}}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/ReportPage'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/reports/{kind}/{name}/run:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
      - {name: kind, in: path, required: true, schema: {type: string, enum: [inventory, analytics]}}
      - {$ref: '#/components/parameters/name'}
    post:
      operationId: RunReport
      tags: [Buckets]
      summary: RunReport
      description: Requests a run of the configuration with the id `name`, even if it is disabled. ListReports shows the result.
      x-iam-action: [admin:InventoryControl]
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Report'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/quota:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    get:
      operationId: GetBucketQuota
      tags: [Buckets]
      summary: GetBucketQuota
      description: Returns a bucket's quota and usage.
      x-iam-action: [admin:GetBucketQuota]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Quota'}}
        '404': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: SetBucketQuota
      tags: [Buckets]
      summary: SetBucketQuota
      description: Sets both limits of a bucket's quota. A limit that is null or absent is removed.
      x-iam-action: [admin:SetBucketQuota]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Limits'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Quota'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/targets:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    get:
      operationId: ListRemoteTargets
      tags: [Replication]
      summary: ListRemoteTargets
      description: Lists the remote buckets to which a bucket may be replicated.
      x-iam-action: [admin:GetBucketTarget]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/RemoteTargets'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: AddRemoteTarget
      tags: [Replication]
      summary: AddRemoteTarget
      description: Checks a remote bucket and registers it. A target with the same endpoint and bucket is replaced.
      x-iam-action: [admin:SetBucketTarget]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NewRemoteTarget'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/RemoteTarget'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/targets/{target}:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
      - {name: target, in: path, required: true, description: The target's id or ARN., schema: {type: string}}
    delete:
      operationId: RemoveRemoteTarget
      tags: [Replication]
      summary: RemoveRemoteTarget
      description: Removes a target that no rule uses.
      x-iam-action: [admin:SetBucketTarget]
      responses:
        '204': {description: Done.}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/resync:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: StartResync
      tags: [Replication]
      summary: StartResync
      description: Starts to compare a bucket with its destinations, and to send what they lack.
      x-iam-action: [admin:SetBucketTarget]
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: '#/components/schemas/NewResync'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Resyncs'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/rewind:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: RewindBucket
      tags: [Rewind and fork]
      summary: RewindBucket
      description: Starts a job that gives each key the content that it had at an earlier time. It needs versioning or a trash.
      x-iam-action: [admin:RewindBucket]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/NewRewind'}}
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketJob'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/fork:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: ForkBucket
      tags: [Rewind and fork]
      summary: ForkBucket
      description: Starts a job that creates a private bucket whose objects share this bucket's bytes.
      x-iam-action: [admin:ForkBucket]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/NewFork'}}
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketJob'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/discard:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: DiscardFork
      tags: [Rewind and fork]
      summary: DiscardFork
      description: Starts a job that deletes an unfinished fork.
      x-iam-action: [admin:ForkBucket]
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketJob'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/thaw:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: ThawBucket
      tags: [Rewind and fork]
      summary: ThawBucket
      description: Makes a frozen fork writable.
      x-iam-action: [admin:ThawBucket]
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/ThawedBucket'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/bucket-jobs:
    get:
      operationId: ListBucketJobs
      tags: [Rewind and fork]
      summary: ListBucketJobs
      description: Returns the running jobs and the last 100 others. Only root sees those of other callers.
      x-iam-action: [admin:RewindBucket, admin:ForkBucket, admin:RestoreTrash]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketJobs'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/bucket-jobs/{job_id}:
    parameters:
      - {$ref: '#/components/parameters/job_id'}
    get:
      operationId: GetBucketJob
      tags: [Rewind and fork]
      summary: GetBucketJob
      description: Returns a job's progress or result.
      x-iam-action: [admin:RewindBucket, admin:ForkBucket, admin:RestoreTrash]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketJob'}}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/bucket-jobs/{job_id}/cancel:
    parameters:
      - {$ref: '#/components/parameters/job_id'}
    post:
      operationId: CancelBucketJob
      tags: [Rewind and fork]
      summary: CancelBucketJob
      description: Makes a job fail after its current batch. What it has written stays.
      x-iam-action: [admin:RewindBucket, admin:ForkBucket, admin:RestoreTrash]
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketJob'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/trash:
    get:
      operationId: ListTrashes
      tags: [Trash]
      summary: ListTrashes
      description: Lists the buckets whose trash is on or still exists.
      x-iam-action: [admin:ListTrash, admin:SetTrash]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Trashes'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/trash:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    get:
      operationId: GetTrash
      tags: [Trash]
      summary: GetTrash
      description: Returns the settings and the size of a bucket's trash.
      x-iam-action: [admin:ListTrash, admin:SetTrash]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Trash'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: SetTrash
      tags: [Trash]
      summary: SetTrash
      description: Turns a bucket's trash on or off, or changes its limits. A shorter time also needs `admin:EmptyTrash`.
      x-iam-action: [admin:SetTrash]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/TrashChange'}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Trash'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/trash/entries:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    get:
      operationId: ListTrashEntries
      tags: [Trash]
      summary: ListTrashEntries
      description: Lists the entries by key, with the last removal first. Except for root, it needs `s3:ListBucket` for the key or prefix.
      x-iam-action: [admin:ListTrash]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
        - {name: key, in: query, description: Only this key. It excludes `prefix`., schema: {type: string, minLength: 1}}
        - {name: prefix, in: query, description: Only the keys that begin with this prefix., schema: {type: string}}
        - {name: since, in: query, description: 'Only the removals from this time on: ISO 8601 with a zone, or an age such as 2h.', schema: {type: string}}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/TrashEntries'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/trash/restore:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: RestoreFromTrash
      tags: [Trash]
      summary: RestoreFromTrash
      description: Starts a job that brings lost objects back. Poll GetBucketJob until `ended` is set.
      x-iam-action: [admin:RestoreTrash]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/NewRestore'}}
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketJob'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/trash/empty:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: EmptyTrash
      tags: [Trash]
      summary: EmptyTrash
      description: Removes up to 5,000 entries for good. To continue, send the response's `next` as `after`, and its `before`. Except for root, it needs `s3:ListBucket` for the key or prefix.
      x-iam-action: [admin:EmptyTrash]
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/TrashEmptying'}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/EmptiedTrash'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/tables/undrop:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: UndropTable
      tags: [Tables]
      summary: UndropTable
      description: Brings back one dropped table. If the response has `first`, run that job, and send the request again.
      x-iam-action: [admin:RestoreTrash, admin:RewindBucket]
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/NewUndrop'}}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Undrop'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/origins:
    get:
      operationId: ListOrigins
      tags: [Origins]
      summary: ListOrigins
      description: Lists the attached buckets that are not detached, the configured origins, and the state of a gateway's root.
      x-iam-action: [admin:GetBucketOrigin, admin:SetBucketOrigin]
      parameters:
        - {$ref: '#/components/parameters/After'}
        - {$ref: '#/components/parameters/Limit'}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/OriginPage'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/origin:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    get:
      operationId: GetBucketOrigin
      tags: [Origins]
      summary: GetBucketOrigin
      description: Returns the state of an attached bucket, or 409 if the bucket has no origin.
      x-iam-action: [admin:GetBucketOrigin, admin:SetBucketOrigin]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketOrigin'}}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: AttachOrigin
      tags: [Origins]
      summary: AttachOrigin
      description: Creates a bucket that follows a configured origin, or changes its options. An absent option keeps its value.
      x-iam-action: [admin:SetBucketOrigin]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [origin]
              properties:
                origin: {type: string, description: "A name from storage.origins, except a gateway's. To change the options of a gateway's bucket, give GATEWAY/FOLDER."}
                copy: {enum: [never, on-read, all]}
                scan_every_s: {type: [integer, 'null'], minimum: 0, maximum: 2592000, description: 'Null means automatic, and 0 only on request.'}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketOrigin'}}
        '400': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/origin/scan:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: ScanOrigin
      tags: [Origins]
      summary: ScanOrigin
      description: Requests a scan, and ends a suspension. After the take-over, it only counts the uncopied objects.
      x-iam-action: [admin:SetBucketOrigin]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                scan: {enum: [none, quick, full], default: quick}
                accept_deletions: {type: boolean, description: Go on even if most of the origin's objects are missing.}
                accept_location: {type: boolean, description: Go on even if the origin's configured location has changed.}
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketOrigin'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/origin/take-over:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: TakeOverOrigin
      tags: [Origins]
      summary: TakeOverOrigin
      description: Requests a last scan, after which the bucket is writable.
      x-iam-action: [admin:SetBucketOrigin]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                scan: {enum: [none, quick, full], default: full}
                accept_deletions: {type: boolean, description: Go on even if most of the origin's objects are missing.}
                accept_location: {type: boolean, description: Go on even if the origin's configured location has changed.}
                accept_skipped: {type: boolean, description: Go on even if objects were skipped or the origin is empty.}
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketOrigin'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/origin/detach:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: DetachOrigin
      tags: [Origins]
      summary: DetachOrigin
      description: Requests that the remaining objects be copied, after which the bucket no longer uses its origin.
      x-iam-action: [admin:SetBucketOrigin]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                accept_deletions: {type: boolean, description: Delete the copies of excluded objects.}
                accept_skipped: {type: boolean, description: Do not check for writes to the origin since the take-over.}
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketOrigin'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/buckets/{bucket}/origin/discard:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: DiscardOrigin
      tags: [Origins]
      summary: DiscardOrigin
      description: Requests the deletion of a bucket that has not been taken over.
      x-iam-action: [admin:SetBucketOrigin]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                accept_deletions: {type: boolean, description: Also delete the objects that have been copied.}
      responses:
        '202':
          description: Requested.
          content:
            application/json: {schema: {$ref: '#/components/schemas/BucketOrigin'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '409': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/state:
    get:
      operationId: GetState
      tags: [Declared state]
      summary: GetState
      description: Returns the buckets, identities and declared targets.
      x-iam-action: [admin:ExportIAM]
      parameters:
        - {name: secrets, in: query, description: Include the secrets., schema: {type: boolean}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/DumpedState'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: ApplyState
      tags: [Declared state]
      summary: ApplyState
      description: Rehearses a state, and applies it if that finds no problem. The status is 200 even if there are problems.
      x-iam-action: [admin:GetPolicy, admin:GetUser, admin:ListServiceAccounts]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/NewState'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/AppliedState'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/state/seeds/{bucket}:
    parameters:
      - {$ref: '#/components/parameters/bucket'}
    post:
      operationId: FindMissingSeeds
      tags: [Declared state]
      summary: FindMissingSeeds
      description: Returns those of the given keys that have neither an object nor a delete marker.
      x-iam-action: [admin:ImportBucketMetadata]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/SeedKeys'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/SeedKeys'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: PutSeed
      tags: [Declared state]
      summary: PutSeed
      description: Stores an object of up to 64 MiB, unless its key exists.
      x-iam-action: [admin:ImportBucketMetadata]
      parameters:
        - {name: key, in: query, required: true, description: The object's key., schema: {type: string}}
      requestBody:
        content: {application/octet-stream: {}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Seed'}}
        '400': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/replication:
    get:
      operationId: GetReplicationStatus
      tags: [Replication]
      summary: GetReplicationStatus
      description: Returns the lag, the counters and the latest scan of each destination.
      x-iam-action: [admin:GetBucketTarget]
      parameters:
        - {name: bucket, in: query, description: Only this source bucket., schema: {type: string}}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/ReplicationStatus'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/users/{name}/access:
    parameters:
      - {$ref: '#/components/parameters/name'}
    get:
      operationId: CheckUserAccess
      tags: [Users]
      summary: CheckUserAccess
      description: >-
        Returns whether a user may perform an action, and why. Conditions are evaluated as if the user
        called from the caller's address, with an access key that has no policy of its own.
      x-iam-action: [admin:GetUser]
      parameters:
        - {name: bucket, in: query, description: For an action on a bucket or an object., schema: {type: string}}
        - {name: resource, in: query, description: "An ARN, for any other action.", schema: {type: string, default: '*'}}
        - {name: key, in: query, description: "The object's key, or the prefix of a listing.", schema: {type: string}}
        - {name: action, in: query, description: 'An action of s3:, admin:, iam:, sts: or kms:.', schema: {type: string, default: 's3:GetObject'}}
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/AccessDecision'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

  /admin/users/{name}/quota:
    parameters:
      - {$ref: '#/components/parameters/name'}
    get:
      operationId: GetUserQuota
      tags: [Users]
      summary: GetUserQuota
      description: Returns a user's quota and usage. Usage counts the data that the user wrote and that is still stored.
      x-iam-action: [admin:GetUser]
      responses:
        '200':
          description: Found.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Quota'}}
        '404': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: SetUserQuota
      tags: [Users]
      summary: SetUserQuota
      description: Sets both limits of a user's quota. A limit that is null or absent is removed.
      x-iam-action: [admin:SetBucketQuota]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Limits'}}}
      responses:
        '200':
          description: Done.
          content:
            application/json: {schema: {$ref: '#/components/schemas/Quota'}}
        '400': {$ref: '#/components/responses/Error'}
        '404': {$ref: '#/components/responses/Error'}
        '501': {$ref: '#/components/responses/Error'}
        default: {$ref: '#/components/responses/Error'}

components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: The token in auth.admin_token.}
    signature: {type: apiKey, in: header, name: Authorization, description: AWS Signature Version 4.}

  parameters:
    WatchedUser: {name: user, in: query, description: "Only the requests of this user, role or access key.", schema: {type: string}}
    WatchedBucket: {name: bucket, in: query, description: Only the requests for this bucket., schema: {type: string}}
    WatchedOperation: {name: operation, in: query, description: Only this operation., schema: {type: string}}
    WatchedMinMs: {name: min_ms, in: query, description: Only requests that take at least this many milliseconds., schema: {type: number, minimum: 0}}
    WatchedHeaders: {name: headers, in: query, description: Include the request headers that hold no secrets., schema: {type: boolean}}
    name: {name: name, in: path, required: true, schema: {type: string}}
    policy: {name: policy, in: path, required: true, description: The name of a policy., schema: {type: string}}
    user: {name: user, in: path, required: true, description: The name of a user., schema: {type: string}}
    access_key: {name: access_key, in: path, required: true, schema: {type: string}}
    bucket: {name: bucket, in: path, required: true, schema: {type: string}}
    job_id: {name: job_id, in: path, required: true, schema: {type: string}}
    position: {name: position, in: path, required: true, description: The position of an event., schema: {type: integer}}
    After: {name: after, in: query, description: The value of `next` from the previous page., schema: {type: string}}
    Limit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
    Largest: {name: largest, in: query, description: How many of the largest buckets to return., schema: {type: integer, minimum: 0, maximum: 10000, default: 100}}
    Prefix: {name: prefix, in: query, description: Return only buckets whose names begin with this prefix., schema: {type: string}}
    OfConsumer: {name: consumer, in: query, description: 'Whose dead letters are meant. The default is `queue`, or else the only consumer with a letter at the given position.', schema: {type: string}}
    OfUser: {name: user, in: query, description: Return only this user's access keys., schema: {type: string}}

  responses:
    Error:
      description: The request was rejected.
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}

  schemas:
    Error:
      type: object
      additionalProperties: false
      required: [code, message, request_id]
      properties:
        code: {type: string, examples: [NoSuchEntity]}
        message: {type: string}
        request_id: {type: string}

    Status:
      type: object
      additionalProperties: false
      required: [status, health, problems, version, region, started, uptime_s, workers, parts, background]
      properties:
        status: {enum: [ok, error], description: Whether all `parts` work.}
        health: {enum: [healthy, degraded, failing], description: 'It is `failing` if a part fails or some objects are unavailable, and `degraded` if there are other `problems`.'}
        problems: {type: object, additionalProperties: {type: string}, description: 'A sentence for each subject that needs attention, such as `backups`, `space` or `disks`.'}
        version: {type: string}
        region: {type: string}
        started: {type: [string, 'null'], format: date-time}
        uptime_s: {type: integer, minimum: 0}
        workers: {type: array, items: {$ref: '#/components/schemas/Worker'}}
        parts: {type: object, additionalProperties: {$ref: '#/components/schemas/Part'}}
        background: {type: [object, 'null'], description: "The state of each background task (sweep, lifecycle). Null if metrics are disabled.", additionalProperties: {$ref: '#/components/schemas/Task'}}
        failing_origins: {type: [integer, 'null'], minimum: 0, description: "Attached buckets with a scan, copy or write error or with unreadable objects, and a gateway's root with an error."}
        tier_problems: {type: [array, 'null'], items: {type: string}, description: 'The kinds of problems that `bleepstore tier status` reports. Null without the tiered backend, or if the metadata cannot be read.'}
        read_only: {type: [string, 'null'], description: 'Why the store refuses changes. Null if it accepts them, or if the metadata cannot be read.'}
        deletes_suspended: {type: [string, 'null'], description: 'Why the sweep and lifecycle rules wait. Null if they do not, or if the metadata cannot be read.'}
        is_restore_unconfirmed: {type: [boolean, 'null'], description: 'Whether replication, events and scheduled backups wait for `bleepstore confirm-restore`. Null if the metadata cannot be read.'}
        backup:
          type: [object, 'null']
          description: The scheduled backups. Null if this server makes none, or if the metadata cannot be read.
          additionalProperties: false
          required: [repository, last_success, is_overdue, error]
          properties:
            repository: {type: string}
            last_success: {type: [string, 'null'], format: date-time}
            is_overdue: {type: boolean, description: Whether two intervals and an hour have passed without a success.}
            error: {type: [string, 'null'], description: 'The reason for the last failure, until the next success.'}
        manual_backup:
          type: [object, 'null']
          description: The last backup that `bleepstore backup` made while the store accepted writes. Null if there was none, or if the metadata cannot be read.
          additionalProperties: false
          required: [repository, finished, has_objects, damaged]
          properties:
            repository: {type: string}
            finished: {type: string, format: date-time}
            has_objects: {type: boolean, description: False for a backup of the metadata alone.}
            damaged: {type: integer, minimum: 0, description: Objects that it left out because they could not be read.}
        safety_copies:
          type: [object, 'null']
          description: The copies of the metadata in the data directory. Null if this server makes none, or if the metadata cannot be read.
          additionalProperties: false
          required: [copies, held, size_bytes, error]
          properties:
            copies: {type: integer, minimum: 0}
            held: {type: integer, minimum: 0, description: Copies that stay until the operator releases them.}
            size_bytes: {type: integer, minimum: 0}
            error: {type: [string, 'null'], description: Why the last copy failed or was skipped.}
        integrity:
          type: [object, 'null']
          description: What verified reads and scrubs have found. Null if the metadata cannot be read.
          additionalProperties: false
          required: [damaged, last_scrub, is_scrubbing]
          properties:
            damaged: {type: integer, minimum: 0, description: Blobs and inline objects that are known to be damaged.}
            last_scrub: {type: [string, 'null'], format: date-time, description: The end of the last complete scrub.}
            is_scrubbing: {type: boolean, description: Whether a background scrub has begun and not yet ended.}

    Event:
      type: object
      description: An event of the queue. queue-event.schema.json describes it.
      required: [id, type, timestamp, source, request_id, position, data]

    EventPage:
      type: object
      additionalProperties: false
      required: [events, position, more]
      properties:
        events: {type: array, items: {$ref: '#/components/schemas/Event'}}
        position: {type: integer, description: The value of `after` for the next request.}
        more: {type: boolean, description: False if the page reaches the end of the feed.}

    FeedStatus:
      type: object
      additionalProperties: false
      required: [head, kept_after, backlog_max, dead_letters, consumers]
      properties:
        head: {type: [integer, 'null'], description: The position of the newest change. Null if the feed is off.}
        kept_after: {type: [integer, 'null'], description: All changes after this position can be replayed.}
        backlog_max: {type: integer}
        dead_letters: {type: integer, minimum: 0}
        consumers:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, position, backlog, oldest_age_s, error]
            properties:
              name: {type: string, examples: [queue, 'notify:primary:webhook']}
              position: {type: integer}
              backlog: {type: integer, minimum: 0}
              oldest_age_s: {type: number, minimum: 0}
              error: {type: [string, 'null'], description: Why the last attempt failed. Null if it succeeded.}

    Dropped:
      type: object
      additionalProperties: false
      required: [dropped]
      properties:
        dropped: {type: integer, minimum: 0, description: The number of changes in the backlog.}

    DeadLetterPage:
      type: object
      additionalProperties: false
      required: [dead-letters, next, consumers]
      properties:
        consumers: {type: object, description: The number of dead letters of each consumer that has any., additionalProperties: {type: integer}}
        dead-letters:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [position, failed, reason, event]
            properties:
              position: {type: integer}
              failed: {type: string, format: date-time}
              reason: {type: string}
              event:
                anyOf:
                  - {$ref: '#/components/schemas/Event'}
                  - {type: object, description: A notification. `data` has its bucket and key., required: [position, type, data]}
        next: {type: [integer, 'null']}

    Worker:
      type: object
      additionalProperties: false
      required: [pid, memory_bytes, open_files, cpu_seconds]
      properties:
        pid: {type: integer, minimum: 0}
        memory_bytes: {type: integer, minimum: 0}
        open_files: {type: integer, minimum: 0}
        cpu_seconds: {type: number}

    Part:
      type: object
      description: The metadata store or a storage backend.
      additionalProperties: false
      required: [engine, place, status, latency_ms, detail]
      properties:
        engine: {type: string}
        place: {type: string, description: "The storage location, which is a path, or a bucket and prefix."}
        status: {enum: [ok, error]}
        latency_ms: {type: number}
        detail: {type: string}

    Task:
      type: object
      description: The work that a background task has done since the server started.
      additionalProperties: false
      required: [last_run, runs, failed_runs, actions]
      properties:
        last_run: {type: [string, 'null'], format: date-time}
        runs: {type: integer, minimum: 0}
        failed_runs: {type: integer, minimum: 0}
        actions: {type: object, additionalProperties: {type: integer}}

    Settings:
      type: object
      additionalProperties: false
      required: [settings]
      properties:
        settings: {type: array, items: {$ref: '#/components/schemas/Setting'}}

    Setting:
      type: object
      additionalProperties: false
      required: [name, value, source]
      properties:
        name: {type: string, examples: [server.port]}
        value: {type: [string, integer, boolean, array, object]}
        source: {type: [string, 'null'], description: Null if the value is the default.}

    Metrics:
      type: object
      additionalProperties: false
      required: [metrics]
      properties:
        metrics: {type: array, items: {$ref: '#/components/schemas/Metric'}}

    Metric:
      type: object
      additionalProperties: false
      required: [name, type, help, samples]
      properties:
        name: {type: string}
        type: {type: string}
        help: {type: string}
        samples: {type: array, items: {$ref: '#/components/schemas/Sample'}}

    Sample:
      type: object
      additionalProperties: false
      required: [name, labels, value]
      properties:
        name: {type: string}
        labels: {type: object, additionalProperties: {type: string}}
        value: {type: [number, 'null']}

    StorageStatus:
      type: object
      additionalProperties: false
      required: [parts, metadata_files]
      properties:
        parts: {type: object, additionalProperties: {$ref: '#/components/schemas/StoredPart'}}
        metadata_files: {type: object, description: Sizes of the metadata engine's files., additionalProperties: {type: integer}}
        pool: {$ref: '#/components/schemas/Pool', description: Only with the erasure backend.}

    AuditEntries:
      type: object
      additionalProperties: false
      required: [entries, next]
      properties:
        entries: {type: array, items: {type: object}}
        next: {type: [string, 'null'], description: Send this as `after` to get older entries.}

    AccessDecision:
      type: object
      additionalProperties: false
      required: [allowed, reason, statements]
      properties:
        allowed: {type: boolean}
        reason: {type: string}
        statements:
          type: array
          description: The policy statements that apply to the request.
          items:
            type: object
            additionalProperties: false
            required: [source, denies, statement]
            properties:
              source: {type: string, examples: [the policy readonly of the group staff]}
              denies: {type: boolean}
              statement: {type: [object, 'null'], description: Null if the caller may not read that policy.}

    StoredPart:
      type: object
      additionalProperties: false
      required: [engine, place, status, latency_ms, detail, disk]
      properties:
        engine: {type: string}
        place: {type: string, description: "The storage location, which is a path, or a bucket and prefix."}
        status: {enum: [ok, error]}
        latency_ms: {type: number}
        detail: {type: string}
        disk: {oneOf: [{$ref: '#/components/schemas/Disk'}, {type: 'null'}]}

    Disk:
      type: object
      additionalProperties: false
      required: [size_bytes, free_bytes]
      properties:
        size_bytes: {type: integer, minimum: 0}
        free_bytes: {type: integer, minimum: 0}

    StorageStats:
      type: object
      additionalProperties: false
      required: [buckets, objects, versions, size_bytes, uploads_open, upload_bytes, trash_bytes, largest]
      properties:
        buckets: {type: integer, minimum: 0}
        objects: {type: integer, minimum: 0, description: The number of current objects.}
        versions: {type: integer, minimum: 0, description: "The number of versions, excluding delete markers."}
        size_bytes: {type: integer, minimum: 0, description: The total size of all versions.}
        uploads_open: {type: integer, minimum: 0}
        upload_bytes: {type: integer, minimum: 0, description: "The size of the parts of unfinished uploads, which is not in size_bytes."}
        trash_bytes: {type: integer, minimum: 0, description: 'The size of all trashes, which the other fields leave out.'}
        largest: {type: array, items: {$ref: '#/components/schemas/BucketUsage'}}

    BucketUsage:
      type: object
      additionalProperties: false
      required: [name, objects, versions, size_bytes, upload_bytes]
      properties:
        name: {type: string}
        objects: {type: integer, minimum: 0, description: The number of current objects.}
        versions: {type: integer, minimum: 0, description: "The number of versions, excluding delete markers."}
        size_bytes: {type: integer, minimum: 0, description: The total size of all versions.}
        upload_bytes: {type: integer, minimum: 0, description: "The size of the parts of unfinished uploads, which is not in size_bytes."}

    ClusterStatus:
      type: object
      additionalProperties: false
      required: [health, can_lose_node, obstacles, can_lose_zone, zone_obstacles, warnings, leader, spare_voters, nodes, storage]
      properties:
        health: {enum: [healthy, degraded, unavailable]}
        can_lose_node: {type: boolean, description: "Whether any one node can be stopped now."}
        obstacles: {type: array, items: {type: string}, description: "The reasons why no node should be stopped."}
        can_lose_zone: {type: boolean, description: "Whether reads and writes would continue without any one zone."}
        zone_obstacles: {type: array, items: {type: string}, description: "The reasons why they might not."}
        warnings: {type: array, items: {type: string}}
        leader: {type: [string, 'null']}
        spare_voters: {type: [integer, 'null'], description: "How many more voters can fail. Negative without a quorum, and null without Raft."}
        nodes: {type: array, items: {$ref: '#/components/schemas/ClusterNode'}}
        storage: {$ref: '#/components/schemas/Pool'}

    ClusterNodes:
      type: object
      additionalProperties: false
      required: [nodes]
      properties:
        nodes: {type: array, items: {$ref: '#/components/schemas/ClusterNode'}}

    ClusterNode:
      type: object
      description: A member of the cluster. What is unknown is null.
      additionalProperties: false
      required: [id, address, zone, configured_zone, state, reason, release, uptime_s, raft_role, is_voter, lag_entries, clock_offset_ms]
      properties:
        id: {type: string}
        address: {type: string}
        zone: {type: [string, 'null'], description: "The node's zone in the layout."}
        configured_zone: {type: [string, 'null'], description: "The node's cluster.zone, which a rebalance puts into the layout."}
        state: {type: string, examples: [serving, down, waiting, refused, starting, paused, stopping]}
        reason: {type: [string, 'null'], description: "Why the node is not serving."}
        release: {type: [string, 'null']}
        uptime_s: {type: [integer, 'null']}
        raft_role: {type: [string, 'null'], examples: [leader, follower, candidate]}
        is_voter: {type: boolean}
        lag_entries: {type: [integer, 'null'], description: "Committed entries of the Raft log that the node has yet to apply."}
        clock_offset_ms: {type: [integer, 'null'], description: "The node's clock minus that of the server that answers."}

    Pool:
      type: object
      description: The disks of all nodes. What is unknown without the metadata is null.
      additionalProperties: false
      required: [pool, layout_version, code, healthy, spare_disks, spare_nodes, problems, warnings, rebalance_due, tolerated_disks, tolerated_nodes, has_unreadable_blobs, blobs_waiting, lost_blobs, survey_sets_left, disks]
      properties:
        pool: {type: string, description: "The id of the cluster."}
        layout_version: {type: integer}
        code: {type: string, description: "Data and parity fragments. Three copies are 1+2."}
        healthy: {type: boolean}
        spare_disks: {type: [integer, 'null'], description: "How many more disks can be lost while every object stays readable."}
        spare_nodes: {type: [integer, 'null'], description: "The same for nodes. Null on a single machine."}
        problems: {type: array, items: {type: string}, description: "What is wrong with the voters and the links between nodes."}
        warnings: {type: array, items: {type: string}, description: "Problems that do not affect `healthy`."}
        rebalance_due: {type: boolean, description: "Whether a rebalance is possible now, and would change zones or move data."}
        tolerated_disks: {type: [integer, 'null'], description: "Like spare_disks, but for the blobs alone."}
        tolerated_nodes: {type: [integer, 'null'], description: "Like spare_nodes, but for the blobs alone."}
        has_unreadable_blobs: {type: boolean}
        blobs_waiting: {type: integer, description: "Blobs that wait for healing."}
        lost_blobs: {type: [array, 'null'], items: {type: string}}
        survey_sets_left: {type: [integer, 'null'], description: "Sets of blobs, of 256, that the healer has yet to check."}
        disks: {type: array, items: {$ref: '#/components/schemas/PoolDisk'}}

    PoolDisk:
      type: object
      additionalProperties: false
      required: [id, node, path, state, reason, size_bytes, free_bytes, scrub_share, last_scrub]
      properties:
        id: {type: string}
        node: {type: string}
        path: {type: string}
        state: {enum: [up, missing, full, draining, rebuilding]}
        reason: {type: [string, 'null']}
        size_bytes: {type: [integer, 'null']}
        free_bytes: {type: [integer, 'null']}
        scrub_share: {type: [number, 'null']}
        last_scrub: {type: [string, 'null'], format: date-time}

    RaftViews:
      type: object
      additionalProperties: false
      required: [nodes]
      properties:
        nodes: {type: array, items: {$ref: '#/components/schemas/RaftView'}}

    RaftView:
      type: object
      additionalProperties: false
      required: [node, stats]
      properties:
        node: {type: string}
        stats: {oneOf: [{$ref: '#/components/schemas/RaftStats'}, {type: 'null'}]}

    RaftStats:
      type: object
      additionalProperties: false
      required: [id, role, leader, term, last_log_index, commit_index, applied_index, last_snapshot_index, voters, non_voters, version]
      properties:
        id: {type: string, description: "The node's id in Raft."}
        role: {type: string}
        leader: {type: string, description: "The leader's id in Raft, or empty."}
        term: {type: integer}
        last_log_index: {type: integer}
        commit_index: {type: integer}
        applied_index: {type: integer}
        last_snapshot_index: {type: integer}
        voters: {type: array, items: {type: string}}
        non_voters: {type: array, items: {type: string}}
        version: {type: string, description: "The version of the running rqlited."}

    RaftSnapshots:
      type: object
      additionalProperties: false
      required: [nodes]
      properties:
        nodes: {type: array, items: {$ref: '#/components/schemas/RaftSnapshot'}}

    RaftSnapshot:
      type: object
      additionalProperties: false
      required: [node, index, error]
      properties:
        node: {type: string}
        index: {type: [integer, 'null'], description: "The last entry of the log that the node's snapshot covers."}
        error: {type: [string, 'null']}

    User:
      type: object
      additionalProperties: false
      required: [name, id, arn, source, enabled, created, groups, policies, inline_policies, boundary, access_keys]
      properties:
        name: {type: string}
        id: {type: string}
        arn: {type: string}
        source: {enum: [configuration, store], description: Where the user is defined. Only the operator can change users that are defined in the configuration.}
        enabled: {type: boolean}
        created: {type: [string, 'null'], format: date-time}
        groups: {type: array, items: {type: string}}
        policies: {type: array, items: {type: string}}
        inline_policies: {type: array, items: {type: string}}
        boundary: {type: [string, 'null']}
        access_keys: {type: array, items: {type: string}}

    UserPage:
      type: object
      additionalProperties: false
      required: [users, next]
      properties:
        users: {type: array, items: {$ref: '#/components/schemas/User'}}
        next: {type: [string, 'null']}

    MemberPage:
      type: object
      additionalProperties: false
      required: [members, next]
      properties:
        members: {type: array, items: {$ref: '#/components/schemas/User'}}
        next: {type: [string, 'null']}

    NewUser:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: {type: string}
        path: {type: string}
        policies: {type: array, items: {type: string}}
        groups: {type: array, items: {type: string}}

    Switch:
      type: object
      additionalProperties: false
      properties:
        enabled: {type: boolean}

    Group:
      type: object
      additionalProperties: false
      required: [name, id, arn, enabled, created, member_count, policies, inline_policies]
      properties:
        name: {type: string}
        id: {type: string}
        arn: {type: string}
        enabled: {type: boolean}
        created: {type: [string, 'null'], format: date-time}
        member_count: {type: integer, minimum: 0}
        policies: {type: array, items: {type: string}}
        inline_policies: {type: array, items: {type: string}}

    GroupPage:
      type: object
      additionalProperties: false
      required: [groups, next]
      properties:
        groups: {type: array, items: {$ref: '#/components/schemas/Group'}}
        next: {type: [string, 'null']}

    NewGroup:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: {type: string}
        path: {type: string}

    PolicyEntry:
      type: object
      additionalProperties: false
      required: [name, arn, source, description, created, updated]
      properties:
        name: {type: string}
        arn: {type: string}
        source: {enum: [built-in, store]}
        replaces_built_in: {type: boolean, description: An earlier release stored this policy under the name of a built-in one.}
        description: {type: string}
        created: {type: [string, 'null'], format: date-time}
        updated: {type: [string, 'null'], format: date-time}

    PolicyPage:
      type: object
      additionalProperties: false
      required: [policies, next]
      properties:
        policies: {type: array, items: {$ref: '#/components/schemas/PolicyEntry'}}
        next: {type: [string, 'null']}

    Policy:
      type: object
      additionalProperties: false
      required: [name, arn, source, description, created, updated, document]
      properties:
        name: {type: string}
        arn: {type: string}
        source: {enum: [built-in, store]}
        replaces_built_in: {type: boolean, description: An earlier release stored this policy under the name of a built-in one.}
        description: {type: string}
        created: {type: [string, 'null'], format: date-time}
        updated: {type: [string, 'null'], format: date-time}
        document: {$ref: '#/components/schemas/PolicyDocument'}

    PolicyDocument:
      type: object
      description: A policy in AWS's policy language.
      examples:
        - {Version: '2012-10-17', Statement: [{Effect: Allow, Action: s3:GetObject, Resource: 'arn:aws:s3:::photos/*'}]}

    Attachments:
      type: object
      additionalProperties: false
      required: [users, groups, roles]
      properties:
        users: {type: array, items: {type: string}}
        groups: {type: array, items: {type: string}}
        roles: {type: array, items: {type: string}}

    Credential:
      type: object
      additionalProperties: false
      required: [access_key, user, source, enabled, created, expires, label, description, policy]
      properties:
        access_key: {type: string}
        user: {type: string}
        source: {enum: [configuration, store], description: Where the user is defined. Only the operator can change users that are defined in the configuration.}
        enabled: {type: boolean}
        created: {type: [string, 'null'], format: date-time}
        expires: {type: [string, 'null'], format: date-time}
        label: {type: string}
        description: {type: string}
        policy: {type: [object, 'null'], description: Narrows what the user may do with this key.}
        inherited_policies: {$ref: '#/components/schemas/InheritedPolicies'}
        last_use:
          description: Only in responses to GET. It is null if a policy denies the caller iam:GetAccessKeyLastUsed.
          oneOf: [{$ref: '#/components/schemas/LastUse'}, {type: 'null'}]

    LastUse:
      type: object
      additionalProperties: false
      required: [state, time, service, tracked_since]
      properties:
        state:
          enum: [used, never, not_since_tracked, unknown]
          description: '`never` needs a key or role that was created after `tracked_since`. `unknown` means that no use is recorded, and that `tracked_since` is null.'
        time: {type: [string, 'null'], format: date-time, description: A use in the last clock hour that had any.}
        service: {enum: [s3, iam, sts, admin, console, metrics, null]}
        tracked_since: {type: [string, 'null'], format: date-time, description: 'Uses before this time may be missing. It is null on a read-only server, and until all nodes record uses.'}

    RolePage:
      type: object
      additionalProperties: false
      required: [roles, next]
      properties:
        next: {type: [string, 'null']}
        roles:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, id, arn, created, description, policies, inline_policies, last_use]
            properties:
              name: {type: string}
              id: {type: string}
              arn: {type: string}
              created: {type: [string, 'null'], format: date-time}
              description: {type: string}
              policies: {type: array, items: {type: string}}
              inline_policies: {type: array, items: {type: string}}
              last_use: {$ref: '#/components/schemas/LastUse'}

    WatchedRequest:
      type: object
      additionalProperties: false
      required: [request_id, started, duration_ms, operation, method, path, query, bucket, key, user, access_key, client]
      properties:
        request_id: {type: string}
        started: {type: string, format: date-time}
        duration_ms: {type: number}
        operation: {type: string}
        method: {type: string}
        path: {type: string}
        query: {type: object, additionalProperties: {type: string}, description: The parameters that hold no secrets.}
        headers: {type: object, additionalProperties: {type: string}}
        bucket: {type: [string, 'null']}
        key: {type: [string, 'null']}
        user: {type: [string, 'null'], description: Null unless the request has been authenticated.}
        access_key: {type: [string, 'null']}
        client: {type: [string, 'null']}
        phase: {enum: [receiving, working, sending], description: Of a running request.}
        declared_bytes: {type: [integer, 'null'], description: The Content-Length of a running request.}
        status: {type: integer, description: This and the following are fields of a finished request.}
        code: {type: [string, 'null']}
        broken_by: {enum: [client, server, null]}
        first_byte_ms: {type: number}
        received_bytes: {type: integer}
        sent_bytes: {type: integer}

    WatchProblems:
      type: array
      description: A sentence for each node or worker whose requests are missing.
      items: {type: string}

    RunningRequests:
      type: object
      additionalProperties: false
      required: [workers, problems]
      properties:
        problems: {$ref: '#/components/schemas/WatchProblems'}
        workers:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [node, pid, requests, omitted]
            properties:
              node: {type: string}
              pid: {type: integer}
              requests: {type: array, items: {$ref: '#/components/schemas/WatchedRequest'}}
              omitted: {type: integer, description: The number of younger requests that do not fit into the response.}

    FinishedRequests:
      type: object
      additionalProperties: false
      required: [workers, problems]
      properties:
        problems: {$ref: '#/components/schemas/WatchProblems'}
        workers:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [node, pid, requests, queue, passed, has_more]
            properties:
              node: {type: string}
              pid: {type: integer}
              requests: {type: array, items: {$ref: '#/components/schemas/WatchedRequest'}}
              queue: {type: string, description: "The id of the worker's queue for this watcher. Records from before a new id may be missing."}
              passed: {type: integer, description: The records that this queue has sent or dropped so far. Subtract those that you have received to get the number that you have missed.}
              has_more: {type: boolean}

    InheritedPolicies:
      type: array
      description: >-
        Additional limits, inherited from the credentials that created the key. Each limit is a list of policies or
        policy names, and every limit must allow an action.
      items: {type: array, items: {type: [object, string]}}

    NewCredentialWithSecret:
      type: object
      additionalProperties: false
      required: [access_key, user, source, enabled, created, expires, label, description, policy, secret_key]
      properties:
        access_key: {type: string}
        user: {type: string}
        source: {enum: [configuration, store], description: Where the user is defined. Only the operator can change users that are defined in the configuration.}
        enabled: {type: boolean}
        created: {type: [string, 'null'], format: date-time}
        expires: {type: [string, 'null'], format: date-time}
        label: {type: string}
        description: {type: string}
        policy: {type: [object, 'null'], description: Narrows what the user may do with this key.}
        inherited_policies: {$ref: '#/components/schemas/InheritedPolicies'}
        secret_key: {type: string}

    CredentialPage:
      type: object
      additionalProperties: false
      required: [credentials, next]
      properties:
        credentials: {type: array, items: {$ref: '#/components/schemas/Credential'}}
        next: {type: [string, 'null']}

    NewCredential:
      type: object
      additionalProperties: false
      required: [user]
      properties:
        user: {type: string}
        access_key: {type: string, description: The access key id. Generated at random if omitted.}
        expires: {type: [string, 'null'], format: date-time, description: Null if the key never expires.}
        policy: {type: [object, 'null'], description: Narrows what the user may do with this key. Null for no restriction.}
        label: {type: string}
        description: {type: string}
        secret_key: {type: string, description: 8 to 128 printable ASCII characters.}

    CredentialChange:
      type: object
      additionalProperties: false
      properties:
        enabled: {type: boolean}
        expires: {type: [string, 'null'], format: date-time, description: Null if the key never expires.}
        policy: {type: [object, 'null'], description: Narrows what the user may do with this key. Null for no restriction.}
        label: {type: string}
        description: {type: string}
        secret_key: {type: string, description: 8 to 128 printable ASCII characters.}

    Bucket:
      type: object
      additionalProperties: false
      required: [name, owner, owner_id, region, created, versioning, objects, versions, size_bytes, noncurrent_versions, noncurrent_bytes, uploads, upload_bytes, max_bytes, max_objects]
      properties:
        name: {type: string}
        owner: {type: string, description: The name of the bucket's owner. Empty if that user is no longer known.}
        owner_id: {type: string}
        region: {type: string}
        created: {type: [string, 'null'], format: date-time}
        versioning: {enum: [Enabled, Suspended, Unversioned]}
        objects: {type: integer, minimum: 0, description: The number of current objects.}
        versions: {type: integer, minimum: 0, description: "The number of versions, excluding delete markers."}
        size_bytes: {type: integer, minimum: 0, description: The total size of all versions.}
        noncurrent_versions: {type: integer, minimum: 0}
        noncurrent_bytes: {type: [integer, 'null'], minimum: 0, description: "Their part of size_bytes. For a large bucket it can lag behind, and is null until its first sum has finished."}
        uploads: {type: integer, minimum: 0, description: The number of unfinished multipart uploads.}
        upload_bytes: {type: integer, minimum: 0, description: "The size of the parts of unfinished uploads, which is not in size_bytes."}
        max_bytes: {type: [integer, 'null'], minimum: 0}
        max_objects: {type: [integer, 'null'], minimum: 0}
        fork_of: {type: string, description: The source of a fork. Other buckets lack these three fields.}
        fork_time: {type: string, format: date-time}
        fork_state: {enum: [unfinished, frozen, writable]}
        origin: {type: string, description: The origin that the bucket needs. Other buckets lack these two fields.}
        origin_state: {enum: [read-only, writable, taken-over], description: 'With `writable`, changes go to the origin.'}
        trash_keep: {type: [string, 'null'], description: 'How long the trash keeps entries, or null if it is off. A bucket without a trash lacks these two fields.'}
        trash_bytes: {type: integer, minimum: 0, description: 'The size of the trash, which is not in size_bytes.'}

    Report:
      type: object
      additionalProperties: false
      required: [name, state, next_run, last_success, seconds, objects, location, error]
      properties:
        name: {type: string, description: BUCKET/KIND/ID}
        state: {type: string, enum: [scheduled, disabled, requested, running, failed]}
        next_run: {type: [string, 'null'], format: date-time}
        last_success: {type: [string, 'null'], format: date-time, description: The start of the run that the next three fields describe.}
        seconds: {type: [number, 'null']}
        objects: {type: [integer, 'null']}
        location: {type: [string, 'null'], description: The s3 URL of the manifest or the export.}
        error: {type: [string, 'null'], description: Why the last run failed.}

    ReportPage:
      type: object
      additionalProperties: false
      required: [reports, next]
      properties:
        reports: {type: array, items: {$ref: '#/components/schemas/Report'}}
        next: {type: [string, 'null']}

    BucketPage:
      type: object
      additionalProperties: false
      required: [buckets, next]
      properties:
        buckets: {type: array, items: {$ref: '#/components/schemas/Bucket'}}
        next: {type: [string, 'null']}

    Limits:
      type: object
      additionalProperties: false
      properties:
        max_bytes: {type: [integer, 'null'], minimum: 0}
        max_objects: {type: [integer, 'null'], minimum: 0}

    NewRemoteTarget:
      type: object
      additionalProperties: false
      required: [endpoint, bucket, access_key, secret_key]
      properties:
        endpoint: {type: string, examples: ['https://s3.example.com']}
        bucket: {type: string}
        region: {type: [string, 'null']}
        access_key: {type: string}
        secret_key: {type: string}
        replaces: {type: string, description: The id or ARN of a target whose remote bucket has moved to this endpoint.}
    RemoteTarget:
      type: object
      additionalProperties: false
      required: [id, arn, endpoint, bucket, region, access_key, keeps_ids]
      properties:
        id: {type: string}
        arn: {type: string}
        endpoint: {type: string}
        bucket: {type: string}
        region: {type: string}
        access_key: {type: string}
        keeps_ids: {type: boolean, description: The service is a BleepStore.}
    RemoteTargets:
      type: object
      additionalProperties: false
      required: [targets]
      properties:
        targets: {type: array, items: {$ref: '#/components/schemas/RemoteTarget'}}
    State:
      description: As in state.schema.json, with the secrets themselves instead of their files, and without `seed`.
      type: object
    DumpedState:
      type: object
      required: [store, state]
      properties:
        store: {type: string, description: The store's id.}
        state: {$ref: '#/components/schemas/State'}
    NewState:
      type: object
      properties:
        state: {$ref: '#/components/schemas/State'}
        prune: {type: boolean, description: Remove what the state's lists omit.}
        dry_run: {type: boolean}
    AppliedState:
      type: object
      required: [changes, problems]
      properties:
        changes:
          type: array
          items:
            type: object
            required: [kind, name, change]
            properties:
              kind: {type: string}
              name: {type: string}
              change: {type: string}
              before: {type: [object, 'null']}
              after: {type: [object, 'null']}
        problems:
          type: array
          items:
            type: object
            required: [at, code, message]
            properties:
              at: {type: array, items: {type: [string, integer]}, description: The path to the value in the state.}
              code: {type: string}
              message: {type: string}
    SeedKeys:
      type: object
      required: [keys]
      properties:
        keys: {type: array, items: {type: string}}
    Seed:
      type: object
      required: [created]
      properties:
        created: {type: boolean}
    NewResync:
      type: object
      additionalProperties: false
      properties:
        destination: {type: [string, 'null'], description: An id or ARN. The default is every destination.}
    Resyncs:
      type: object
      additionalProperties: false
      required: [destinations]
      properties:
        destinations: {type: array, items: {type: string}}
    ReplicationStatus:
      type: object
      additionalProperties: false
      required: [destinations]
      properties:
        destinations: {type: array, items: {$ref: '#/components/schemas/ReplicationDestination'}}
    ReplicationDestination:
      type: object
      additionalProperties: false
      required: [bucket, id, arn, lag_objects, lag_bytes, lag_s, replicated, failed, outage, scan]
      properties:
        bucket: {type: string}
        id: {type: string}
        arn: {type: string}
        lag_objects: {type: integer, minimum: 0}
        lag_bytes: {type: integer, minimum: 0}
        lag_s: {type: number, minimum: 0}
        lag_is_estimate: {type: boolean}
        replicated: {type: integer, minimum: 0}
        replicated_bytes: {type: integer, minimum: 0}
        failed: {type: integer, minimum: 0}
        failed_bytes: {type: integer, minimum: 0}
        outage: {type: [string, 'null']}
        last_failure: {type: [string, 'null']}
        scan: {oneOf: [{$ref: '#/components/schemas/ReplicationScan'}, {type: 'null'}]}
    ReplicationScan:
      type: object
      additionalProperties: false
      required: [kind, started, ended, last_key, checked, replicated, replicated_bytes, failed, failed_bytes]
      properties:
        kind: {enum: [waiting, compare, resync]}
        started: {type: string}
        ended: {type: [string, 'null']}
        last_key: {type: string}
        checked: {type: integer, minimum: 0}
        replicated: {type: integer, minimum: 0}
        replicated_bytes: {type: integer, minimum: 0}
        failed: {type: integer, minimum: 0}
        failed_bytes: {type: integer, minimum: 0}
    BucketJobOptions:
      type: object
      properties:
        time: {type: [string, 'null'], description: 'ISO 8601 with a zone or, in a request, an age such as 1d12h. Null for a fork of the present. For a restore, it is `since`.'}
        key: {type: [string, 'null'], minLength: 1, description: Only this key. It excludes `prefix`.}
        prefix: {type: string}
        dry_run: {type: boolean}
        accept_gaps: {type: boolean, description: 'Go on even if versions of that time may be missing, and skip the objects that have been appended to since.'}
        skip_denied: {type: boolean, description: Leave out the keys that the caller is denied.}
        trust_replica_times: {type: boolean, description: Count replicas from the time that their sender gave them.}

    NewRewind:
      allOf: [{$ref: '#/components/schemas/BucketJobOptions'}]
      unevaluatedProperties: false
      required: [time]
      properties:
        time: {type: string}
        delete: {type: boolean, description: Also delete the keys that were absent then.}
        publish: {type: boolean, description: 'Also bring back what would be public now, but may not have been before.'}

    NewFork:
      allOf: [{$ref: '#/components/schemas/BucketJobOptions'}]
      unevaluatedProperties: false
      required: [target]
      properties:
        target: {type: string, description: The name of the new bucket.}
        read_only: {type: boolean}
        accept_tables: {type: boolean, description: Freeze the fork although its Iceberg tables still refer to the source's files.}

    BucketJob:
      allOf: [{$ref: '#/components/schemas/BucketJobOptions'}]
      unevaluatedProperties: false
      required: [id, kind, bucket, target, by, began, ended, state, cancelled, total, counts, examples, warnings, obstacles, error]
      properties:
        id: {type: string}
        kind: {enum: [rewind, fork, discard, restore]}
        bucket: {type: string}
        target: {type: [string, 'null'], description: 'The fork, or the other bucket that a restore fills.'}
        delete: {type: boolean}
        read_only: {type: boolean}
        overwrite: {type: boolean}
        earlier: {type: boolean}
        publish: {type: boolean}
        accept_tables: {type: boolean}
        creates_bucket: {type: boolean, description: Whether the job creates the bucket that it fills.}
        by: {type: string}
        began: {type: string, format: date-time, description: A rewind to this time undoes a rewind.}
        ended: {type: [string, 'null'], format: date-time}
        state: {enum: [checking, writing, done, failed]}
        cancelled: {type: boolean}
        total: {type: [integer, 'null'], description: 'The number of keys that the check has found. While it is null, nothing has been changed.'}
        counts:
          type: object
          description: Numbers of keys, and the size of the copies, of which only `inline_bytes` are really copied. They restart from 0 when writing begins.
          propertyNames: {enum: [keys, unchanged, restored, undeleted, copied, deleted, kept, concurrent, denied, exists, was_deleted, in_history, earlier, private, appended, table, late_replicas, narrowed_acls, size_bytes, inline_bytes]}
          additionalProperties: {type: integer, minimum: 0}
        examples:
          type: array
          description: Up to five keys for each outcome, cut after 200 characters.
          items:
            type: object
            additionalProperties: false
            required: [outcome, key, reason]
            properties: {outcome: {type: string}, key: {type: string}, reason: {type: string}}
        warnings: {type: array, items: {type: string}}
        obstacles: {type: array, items: {type: string}, description: 'Why the job has not begun to write or, after a dry run, would not.'}
        error: {type: [string, 'null'], description: 'Why the job has failed or, while it runs, why it waits.'}

    BucketJobs:
      type: object
      additionalProperties: false
      required: [jobs]
      properties:
        jobs: {type: array, items: {$ref: '#/components/schemas/BucketJob'}}

    NewRestore:
      type: object
      additionalProperties: false
      properties:
        since: {type: string, description: 'Undo only the removals from this time on: ISO 8601 with a zone, or an age such as 2h.'}
        key: {type: string, minLength: 1, description: Only this key. It excludes `prefix`.}
        prefix: {type: string}
        into: {type: string, description: 'Another bucket to fill, which is created if necessary.'}
        overwrite: {type: boolean, description: Also replace the keys that have another object by now.}
        earlier: {type: boolean, description: Also take the entries of deleted buckets that had the same name. Only root may.}
        publish: {type: boolean, description: 'Also bring back what would be public now, but may not have been before.'}
        dry_run: {type: boolean}
        skip_denied: {type: boolean, description: Leave out the keys that the caller is denied.}

    Trash:
      type: object
      additionalProperties: false
      required: [bucket, bucket_exists, enabled, keep, max_bytes, keys, size_bytes, stored_in]
      properties:
        bucket: {type: string}
        bucket_exists: {type: boolean}
        enabled: {type: boolean}
        keep: {type: [string, 'null'], description: 'How long entries are kept, such as 7d. This still holds after the trash has been turned off.'}
        max_bytes: {type: [integer, 'null'], minimum: 0, description: 'While the trash is larger, the bucket refuses uploads.'}
        keys: {type: integer, minimum: 0, description: The number of keys that have entries.}
        size_bytes: {type: integer, minimum: 0}
        stored_in: {type: [string, 'null'], description: The bucket that holds the entries. Null until it is needed.}

    Trashes:
      type: object
      additionalProperties: false
      required: [trashes, next]
      properties:
        trashes: {type: array, items: {$ref: '#/components/schemas/Trash'}}
        next: {type: [string, 'null']}

    TrashChange:
      type: object
      additionalProperties: false
      description: An omitted field keeps its value.
      properties:
        keep: {type: string, description: 'A duration from 1h to 90d, or `off`.'}
        max_bytes: {type: [integer, 'null'], minimum: 0, description: Null means the bucket's quota.}

    TrashEntries:
      type: object
      additionalProperties: false
      required: [entries, next]
      properties:
        entries: {type: array, items: {$ref: '#/components/schemas/TrashEntry'}}
        next: {type: [string, 'null'], description: A page can be empty although more follow.}

    TrashEntry:
      type: object
      additionalProperties: false
      required: [key, size_bytes, removed, expires, cause, user, access_key, address, request_id, version_id, modified, was_current, delete_marker, earlier_bucket, of_tenant, id]
      properties:
        key: {type: string}
        size_bytes: {type: integer, minimum: 0}
        removed: {type: string, format: date-time}
        expires: {type: string, format: date-time}
        cause: {type: string, description: 'An S3 operation, or `lifecycle`, `replica`, `rewind`, `restore` or `command`.'}
        user: {type: [string, 'null']}
        access_key: {type: [string, 'null']}
        address: {type: [string, 'null']}
        request_id: {type: [string, 'null']}
        version_id: {type: string, description: The id of the lost version.}
        modified: {type: string, format: date-time, description: The time of the lost version.}
        was_current: {type: boolean}
        delete_marker: {type: boolean}
        earlier_bucket: {type: boolean, description: Whether a deleted bucket lost it whose name has passed to this one.}
        of_tenant: {type: boolean, description: 'Whether a tenant owned the version or its bucket, so that root cannot read the entry.'}
        id: {type: string, description: The entry's version id in the bucket `stored_in`.}

    TrashEmptying:
      type: object
      additionalProperties: false
      properties:
        key: {type: [string, 'null'], minLength: 1, description: Only this key. It excludes `prefix`.}
        prefix: {type: [string, 'null'], description: 'Without it and `key`, or if it is empty, all keys are included.'}
        before: {type: [string, 'null'], description: 'Only the removals before this time: ISO 8601 with a zone, or an age such as 2h.'}
        after: {type: [string, 'null'], description: The value of `next` from the previous response.}
        dry_run: {type: boolean}

    EmptiedTrash:
      type: object
      additionalProperties: false
      required: [entries, size_bytes, before, next, warnings]
      properties:
        entries: {type: integer, minimum: 0, description: 'How many this request has removed or, in a dry run, would remove.'}
        size_bytes: {type: integer, minimum: 0}
        before: {type: [string, 'null'], format: date-time}
        next: {type: [string, 'null'], description: 'It can be set although `entries` is 0.'}
        warnings: {type: array, items: {type: string}, description: Where data of these keys may remain.}

    NewUndrop:
      type: object
      additionalProperties: false
      required: [namespace, name]
      properties:
        namespace: {type: array, minItems: 1, items: {type: string}}
        name: {type: string}
        from: {type: [string, 'null'], description: 'The URI of its location or of a metadata file. By default, the table that last had the name.'}
        dry_run: {type: boolean}

    Undrop:
      type: object
      additionalProperties: false
      required: [undropped, source, location, metadata_location, dropped, first, warnings]
      properties:
        undropped: {type: boolean, description: 'False in a dry run, and while `first` is set.'}
        source: {enum: [files, trash, versions]}
        location: {type: string}
        metadata_location: {type: string}
        dropped: {type: [string, 'null'], format: date-time, description: Null if only its files are left.}
        first:
          type: [object, 'null']
          description: The job that restores the missing files.
          additionalProperties: false
          required: [path, body]
          properties:
            path: {enum: [trash/restore, rewind], description: "Below the bucket's path."}
            body: {type: object}
        warnings: {type: array, items: {type: string}}

    ThawedBucket:
      type: object
      additionalProperties: false
      required: [bucket, read_only]
      properties:
        bucket: {type: string}
        read_only: {const: false}

    OriginPage:
      type: object
      additionalProperties: false
      required: [origins, next, configured, gateway]
      properties:
        origins: {type: array, items: {$ref: '#/components/schemas/BucketOrigin'}}
        next: {type: [string, 'null']}
        configured:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, backend, location, writable, gateway]
            properties:
              name: {type: string}
              backend: {enum: [directory, aws, gcp, azure]}
              location: {type: string}
              writable: {type: boolean}
              gateway: {type: boolean, description: Each folder at its top is a bucket.}
        gateway:
          type: [object, 'null']
          description: What the last look at a gateway's root found. Null without a gateway.
          additionalProperties: false
          required: [name, error, skipped, skipped_examples]
          properties:
            name: {type: string}
            error: {type: [string, 'null'], description: 'Why no folder is found, and no bucket can be created or deleted.'}
            skipped: {type: integer, minimum: 0, description: Folders that are no buckets.}
            skipped_examples: {$ref: '#/components/schemas/OriginProblems'}
    BucketOrigin:
      type: object
      additionalProperties: false
      required: [bucket, origin, location, state, copy, scan_every_s, suspended, pending, refusal, activity, done, total, last_scan,
        objects, added, changed, removed, skipped, skipped_examples, uncopied, uncopied_bytes, unreadable, scan_error, copy_error,
        writable, write_error, kept, warnings]
      properties:
        bucket: {type: string}
        origin: {type: string, description: "GATEWAY/FOLDER for a gateway's bucket."}
        location: {type: string, description: Where the indexed objects are.}
        state: {enum: [indexing, following, taken-over, detached]}
        copy: {enum: [never, on-read, all]}
        scan_every_s: {type: [integer, 'null'], minimum: 0, description: 'Null means automatic, and 0 only on request.'}
        suspended: {type: boolean, description: True from a restore or an import until the next request.}
        pending: {enum: [scan, take-over, detach, discard, null], description: The request that has not ended yet.}
        refusal: {type: [string, 'null'], description: Why the last request failed.}
        activity: {type: [string, 'null'], examples: [listing, copying]}
        done: {type: integer, minimum: 0, description: Objects that the activity has handled.}
        total: {type: integer, minimum: 0, description: 0 if it is unknown.}
        last_scan: {type: [string, 'null'], format: date-time, description: The end of the last successful scan. The next six fields are its results.}
        objects: {type: [integer, 'null'], minimum: 0}
        added: {type: integer, minimum: 0}
        changed: {type: integer, minimum: 0}
        removed: {type: integer, minimum: 0}
        skipped: {type: integer, minimum: 0}
        skipped_examples: {$ref: '#/components/schemas/OriginProblems'}
        uncopied: {type: [integer, 'null'], minimum: 0, description: Objects whose bytes only the origin had at the last count.}
        uncopied_bytes: {type: [integer, 'null'], minimum: 0}
        unreadable: {$ref: '#/components/schemas/OriginProblems', description: Uncopied objects that the origin does not deliver.}
        scan_error: {type: [string, 'null'], description: Why scans fail or do not run.}
        copy_error: {type: [string, 'null']}
        writable: {type: boolean, description: "Clients' changes go to the origin. The bucket stays `following`, and cannot be taken over."}
        write_error: {type: [string, 'null'], description: Why writes to a writable origin fail.}
        kept: {type: array, maxItems: 10, items: {type: string}, description: Files in the origin that a write displaced just after another program had changed them.}
        warnings: {type: array, items: {type: string}, description: 'For example, that the bucket is public and has hidden files.'}
    OriginProblems:
      type: array
      maxItems: 10
      items:
        type: object
        additionalProperties: false
        required: [key, reason]
        properties:
          key: {type: string}
          reason: {type: string}
    Quota:
      type: object
      additionalProperties: false
      required: [max_bytes, max_objects, size_bytes, objects, uploads, reserved_bytes]
      properties:
        max_bytes: {type: [integer, 'null'], minimum: 0}
        max_objects: {type: [integer, 'null'], minimum: 0}
        size_bytes: {type: integer, minimum: 0}
        objects: {type: integer, minimum: 0}
        uploads: {type: [integer, 'null'], minimum: 0, description: The number of unfinished multipart uploads. Null without max_bytes.}
        reserved_bytes: {type: [integer, 'null'], minimum: 0, description: "What they take from max_bytes, in addition to size_bytes. Null without max_bytes."}
