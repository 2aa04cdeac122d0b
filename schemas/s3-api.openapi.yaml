# The S3 API, as an OpenAPI document. It is the contract, and tests/unit/project/test_openapi.py checks that it matches
# the routes.
openapi: 3.1.0

info:
  title: BleepStore S3-Compatible API
  summary: An S3-compatible object store.
  version: 0.41.0
  license: {name: MIT, identifier: MIT}
  description: |
    BleepStore's S3 API. The pages in specs/ describe the behaviour of each operation.

    **Path keys.** S3 has many operations on the same path and method, and distinguishes them by a query parameter or a
    header. OpenAPI cannot express that, so this document appends the distinguishing part to the path:

    * `/{bucket}?acl`: the query has the parameter `acl`, with any value or none.
    * `/{bucket}?list-type=2`: the parameter has exactly that value.
    * `…#x-amz-copy-source`: the request has that header. The fragment is never sent. It only makes the key unique.
    * No suffix: the request has no parameter that selects another operation.

    If the value of a selecting parameter matters (`uploadId`, `list-type`), it is also listed among the operation's
    parameters. A header name such as `x-amz-meta-*` stands for all headers with that prefix.

    **Common response headers.** Every response has `x-amz-request-id`, `x-amz-id-2`, `Date` and `Server`. In a bucket
    with CORS rules it also has `Vary`, and `Access-Control-…` headers if a rule allows the origin. A response to HEAD
    has no body, even for an error.

    **Replicas.** With the header `x-minio-source-replication-request`, the operations that write or delete an object
    take further headers and need other permissions. specs/replicas.md lists them.

    **Extension fields.**

    * `x-iam-action` is the required permission. `x-iam-version-action` replaces it if the request has a `versionId`.
    * `x-errors` lists the error codes specific to the operation. `x-errors-of-every-operation` lists those that any
      request can get.
    * `x-status: unconfigured` marks S3 operations that this server does not support yet. They either report that
      nothing is configured or reject the request.

    Unlisted query parameters are ignored on GET and HEAD. With other methods they are rejected with InvalidArgument,
    unless their names begin with `x-`. If `server.domain` is set, the bucket may be named in the host instead of the
    path.

servers:
  - {url: /, description: 'This server, path style.'}

security: [{signature: []}, {presigned: []}]

tags:
  - {name: Buckets}
  - {name: Objects}
  - {name: Listing}
  - {name: Multipart}
  - {name: Versioning}
  - {name: Tagging}
  - {name: Access}
  - {name: Lifecycle}
  - {name: Object lock}
  - {name: Encryption}
  - {name: Annotations}
  - {name: Archives}
  - {name: Sizes and queries}
  - {name: CORS}
  - {name: Websites}
  - {name: Access logs}
  - {name: Notifications}
  - {name: Reports}
  - {name: Replication}
  - {name: Not configured}

x-errors-of-every-operation: [AccessDenied, AuthorizationHeaderMalformed, AuthorizationQueryParametersError, BadRequest,
  InternalError, InvalidAccessKeyId, InvalidArgument, InvalidRequest, InvalidToken, InvalidURI, MethodNotAllowed, NotImplemented,
  RequestHeaderSectionTooLarge, RequestTimeTooSkewed, RequestTimeout, ServiceUnavailable, SignatureDoesNotMatch, SlowDown]

paths:

  /:
    get:
      operationId: ListBuckets
      tags: [Buckets]
      summary: ListBuckets
      x-iam-action: s3:ListAllMyBuckets
      description: List the caller's own buckets by name.
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/ContinuationToken'}
        - {$ref: '#/components/parameters/MaxBuckets'}
        - {$ref: '#/components/parameters/BucketRegion'}
      responses:
        '200':
          description: One page of buckets.
          headers:
            x-bleepstore-store:
              description: The store's id, which is the same under every address.
              schema: {type: string}
          content: {application/xml: {schema: {$ref: '#/components/schemas/ListAllMyBucketsResult'}}}
        default: {$ref: '#/components/responses/Error'}

  /{bucket}:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
    get:
      operationId: ListObjects
      tags: [Listing]
      summary: ListObjects
      x-iam-action: s3:ListBucket
      description: >-
        List objects with version 1 of the API. It uses marker and NextMarker instead of continuation tokens. NextMarker
        is returned only if a delimiter is given.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/Delimiter'}
        - {$ref: '#/components/parameters/Marker'}
        - {$ref: '#/components/parameters/ListMetadata'}
        - {$ref: '#/components/parameters/MaxKeys'}
        - {$ref: '#/components/parameters/EncodingType'}
        - {$ref: '#/components/parameters/OptionalAttributes'}
        - {$ref: '#/components/parameters/ExpectedBucketOwner'}
      responses:
        '200':
          description: One page of keys and common prefixes.
          content: {application/xml: {schema: {$ref: '#/components/schemas/ListBucketResult'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    head:
      operationId: HeadBucket
      tags: [Buckets]
      summary: HeadBucket
      x-iam-action: s3:ListBucket
      description: Check that the bucket exists and that the caller may list it.
      security: [{signature: []}, {presigned: []}, {}]
      parameters: [{$ref: '#/components/parameters/ExpectedBucketOwner'}]
      responses:
        '200':
          description: The bucket exists, and the caller may list it.
          headers:
            x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
            Content-Type: {$ref: '#/components/headers/ContentType'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: CreateBucket
      tags: [Buckets]
      summary: CreateBucket
      x-iam-action: s3:CreateBucket
      description: >-
        Create a bucket. If the caller already owns it, the bucket is left unchanged. The response is then 200 in
        us-east-1, unless the bucket or the request has an ACL, and 409 otherwise. x-amz-expected-bucket-owner is
        ignored.
      parameters:
        - {$ref: '#/components/parameters/CannedAcl'}
        - {$ref: '#/components/parameters/GrantHeaders'}
        - {$ref: '#/components/parameters/ObjectOwnership'}
        - {$ref: '#/components/parameters/BucketObjectLockEnabled'}
        - {$ref: '#/components/parameters/BucketNamespace'}
      requestBody:
        required: false
        content: {application/xml: {schema: {$ref: '#/components/schemas/CreateBucketConfiguration'}}}
      responses:
        '200':
          description: The bucket exists.
          headers: {Location: {$ref: '#/components/headers/Location'}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '409': {$ref: '#/components/responses/Conflict'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, BucketAlreadyExists, BucketAlreadyOwnedByYou, IllegalLocationConstraintException, IncompleteBody,
        InvalidBucketAclWithObjectOwnership, InvalidBucketName, InvalidDigest, InvalidLocationConstraint, InvalidTag, MalformedXML,
        MaxMessageLengthExceeded, NotImplemented, OperationAborted, UnresolvableGrantByEmailAddress, XAmzContentSHA256Mismatch]
    post:
      operationId: PostObject
      tags: [Objects]
      summary: PostObject
      x-iam-action: s3:PutObject
      description: >-
        Upload an object from a browser form. The signature covers the policy in the form's fields. Anything after the
        file is ignored.
      security: [{signature: []}, {presigned: []}, {}]
      parameters: [{$ref: '#/components/parameters/ExpectedBucketOwner'}]
      requestBody:
        required: true
        content: {multipart/form-data: {schema: {$ref: '#/components/schemas/PostForm'}}}
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '201':
          description: Returned if success_action_status is 201.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            Location: {$ref: '#/components/headers/Location'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
            x-amz-checksum-type: {$ref: '#/components/headers/ChecksumType'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
          content: {application/xml: {schema: {$ref: '#/components/schemas/PostResponse'}}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, EntityTooLarge, EntityTooSmall, IncompleteBody, InvalidDigest, InvalidPolicyDocument, InvalidTag,
        KeyTooLongError, MalformedPOSTRequest, MaxPostPreDataLengthExceeded, NoSuchBucket, NotImplemented, PreconditionFailed]
    delete:
      operationId: DeleteBucket
      tags: [Buckets]
      summary: DeleteBucket
      x-iam-action: s3:DeleteBucket
      description: >-
        Delete an empty bucket. A bucket with versions or delete markers is not empty. Pending uploads are aborted.
      parameters: [{$ref: '#/components/parameters/ExpectedBucketOwner'}]
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BucketNotEmpty, NoSuchBucket]

  /{bucket}?list-type=2:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
    get:
      operationId: ListObjectsV2
      tags: [Listing]
      summary: ListObjectsV2
      x-iam-action: s3:ListBucket
      description: >-
        List current objects in the order of their keys' UTF-8 bytes. A common prefix counts as one key, and the
        continuation token skips all keys under it.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/ListType'}
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/Delimiter'}
        - {$ref: '#/components/parameters/ContinuationToken'}
        - {$ref: '#/components/parameters/StartAfter'}
        - {$ref: '#/components/parameters/FetchOwner'}
        - {$ref: '#/components/parameters/ListMetadata'}
        - {$ref: '#/components/parameters/MaxKeys'}
        - {$ref: '#/components/parameters/EncodingType'}
        - {$ref: '#/components/parameters/OptionalAttributes'}
        - {$ref: '#/components/parameters/ExpectedBucketOwner'}
      responses:
        '200':
          description: One page of keys and common prefixes.
          content: {application/xml: {schema: {$ref: '#/components/schemas/ListBucketResultV2'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?acl:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketAcl
      tags: [Access]
      summary: GetBucketAcl
      x-iam-action: s3:GetBucketAcl
      description: Return the bucket's effective ACL. With BucketOwnerEnforced, it has only the owner's grant.
      security: [{signature: []}, {presigned: []}, {}]
      responses:
        '200':
          description: The ACL.
          content: {application/xml: {schema: {$ref: '#/components/schemas/AccessControlPolicy'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: PutBucketAcl
      tags: [Access]
      summary: PutBucketAcl
      x-iam-action: s3:PutBucketAcl
      description: Replace the ACL, using either headers or an XML body, but not both.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/CannedAcl'}
        - {$ref: '#/components/parameters/GrantHeaders'}
      requestBody:
        required: false
        content: {application/xml: {schema: {$ref: '#/components/schemas/AccessControlPolicy'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AccessControlListNotSupported, BadDigest, IncompleteBody, InvalidDigest, MalformedACLError, MaxMessageLengthExceeded,
        MissingSecurityHeader, NoSuchBucket, UnexpectedContent, UnresolvableGrantByEmailAddress, XAmzContentSHA256Mismatch]

  /{bucket}?delete:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    post:
      operationId: DeleteObjects
      tags: [Objects]
      summary: DeleteObjects
      x-iam-action: s3:DeleteObject
      description: >-
        Delete up to 1,000 objects or versions, with a separate result for each. Requires Content-MD5 or an
        x-amz-checksum-* header.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/ContentMd5'}
        - {$ref: '#/components/parameters/ContentSha256'}
        - {$ref: '#/components/parameters/Checksum'}
        - {$ref: '#/components/parameters/SdkChecksumAlgorithm'}
        - {$ref: '#/components/parameters/BypassGovernanceRetention'}
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/Delete'}}}
      responses:
        '200':
          description: The result for every key, or only the failures if Quiet is set.
          content: {application/xml: {schema: {$ref: '#/components/schemas/DeleteResult'}}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]

  /{bucket}?location:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketLocation
      tags: [Buckets]
      summary: GetBucketLocation
      x-iam-action: s3:GetBucketLocation
      description: Return the bucket's region. The element is empty for us-east-1.
      responses:
        '200':
          description: The region.
          content: {application/xml: {schema: {$ref: '#/components/schemas/LocationConstraint'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?ownershipControls:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketOwnershipControls
      tags: [Access]
      summary: GetBucketOwnershipControls
      x-iam-action: s3:GetBucketOwnershipControls
      description: Return the object ownership setting, if one is configured.
      responses:
        '200':
          description: The controls.
          content: {application/xml: {schema: {$ref: '#/components/schemas/OwnershipControls'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, OwnershipControlsNotFoundError]
    put:
      operationId: PutBucketOwnershipControls
      tags: [Access]
      summary: PutBucketOwnershipControls
      x-iam-action: s3:PutBucketOwnershipControls
      description: >-
        Set the object ownership. BucketOwnerEnforced requires a bucket ACL that grants access only to the owner.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/OwnershipControls'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidBucketAclWithObjectOwnership, InvalidDigest, MalformedXML, MaxMessageLengthExceeded,
        NoSuchBucket, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketOwnershipControls
      tags: [Access]
      summary: DeleteBucketOwnershipControls
      x-iam-action: s3:PutBucketOwnershipControls
      description: Reset the object ownership to the default, ObjectWriter.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?tagging:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketTagging
      tags: [Tagging]
      summary: GetBucketTagging
      x-iam-action: s3:GetBucketTagging
      description: Return the bucket's tags.
      responses:
        '200':
          description: The tags.
          content: {application/xml: {schema: {$ref: '#/components/schemas/Tagging'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchTagSet]
    put:
      operationId: PutBucketTagging
      tags: [Tagging]
      summary: PutBucketTagging
      x-iam-action: s3:PutBucketTagging
      description: Replace the bucket's tags. A bucket can have at most 50.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/Tagging'}}}
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidTag, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket,
        XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketTagging
      tags: [Tagging]
      summary: DeleteBucketTagging
      x-iam-action: s3:PutBucketTagging
      description: Delete the bucket's tags. Succeeds even if there are none.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?uploads:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: ListMultipartUploads
      tags: [Multipart]
      summary: ListMultipartUploads
      x-iam-action: s3:ListBucketMultipartUploads
      description: List open multipart uploads, ordered by key, creation time and id.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/Delimiter'}
        - {$ref: '#/components/parameters/KeyMarker'}
        - {$ref: '#/components/parameters/UploadIdMarker'}
        - {$ref: '#/components/parameters/MaxUploads'}
        - {$ref: '#/components/parameters/EncodingType'}
      responses:
        '200':
          description: One page of uploads and common prefixes.
          content:
            application/xml: {schema: {$ref: '#/components/schemas/ListMultipartUploadsResult'}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?versioning:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketVersioning
      tags: [Versioning]
      summary: GetBucketVersioning
      x-iam-action: s3:GetBucketVersioning
      description: Return the versioning state. It is empty if versioning was never configured.
      responses:
        '200':
          description: The state.
          headers:
            x-bleepstore-bucket-created:
              description: When the bucket was created, in milliseconds since 1970.
              schema: {type: integer}
            x-bleepstore-replica-conditions:
              description: 1 if replica requests obey their preconditions.
              schema: {type: integer}
            x-bleepstore-replicas:
              description: 1 if the server accepts replicas with their version ids and times (specs/replicas.md).
              schema: {type: integer}
            x-bleepstore-unsent:
              description: 1 if a change of the version in the request's x-bleepstore-unsent-version may wait for replication.
              schema: {type: integer}
          content: {application/xml: {schema: {$ref: '#/components/schemas/VersioningConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: PutBucketVersioning
      tags: [Versioning]
      summary: PutBucketVersioning
      x-iam-action: s3:PutBucketVersioning
      description: Enable or suspend versioning. MFA Delete is rejected with NotImplemented.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/VersioningConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IllegalVersioningConfigurationException, IncompleteBody, InvalidBucketState, InvalidDigest,
        MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, NotImplemented, XAmzContentSHA256Mismatch]

  /{bucket}?versions:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: ListObjectVersions
      tags: [Versioning]
      summary: ListObjectVersions
      x-iam-action: s3:ListBucketVersions
      description: >-
        List versions and delete markers in one sequence, by ascending key and then newest first. This also works on
        buckets that were never versioned.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/Delimiter'}
        - {$ref: '#/components/parameters/KeyMarker'}
        - {$ref: '#/components/parameters/VersionIdMarker'}
        - {$ref: '#/components/parameters/ListMetadata'}
        - {$ref: '#/components/parameters/MaxKeys'}
        - {$ref: '#/components/parameters/EncodingType'}
        - {$ref: '#/components/parameters/OptionalAttributes'}
      responses:
        '200':
          description: One page of versions, markers and common prefixes.
          content: {application/xml: {schema: {$ref: '#/components/schemas/ListVersionsResult'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}/{key}:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
    get:
      operationId: GetObject
      tags: [Objects]
      summary: GetObject
      x-iam-action: s3:GetObject
      x-iam-version-action: s3:GetObjectVersion
      description: Return all or part of the content of an object or of one of its versions.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/PartNumberQuery'}
        - {$ref: '#/components/parameters/ResponseCacheControl'}
        - {$ref: '#/components/parameters/ResponseContentDisposition'}
        - {$ref: '#/components/parameters/ResponseContentEncoding'}
        - {$ref: '#/components/parameters/ResponseContentLanguage'}
        - {$ref: '#/components/parameters/ResponseContentType'}
        - {$ref: '#/components/parameters/ResponseExpires'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/IfModifiedSince'}
        - {$ref: '#/components/parameters/IfUnmodifiedSince'}
        - {$ref: '#/components/parameters/Range'}
        - {$ref: '#/components/parameters/ChecksumMode'}
        - {$ref: '#/components/parameters/ExpectedBucketOwner'}
      responses:
        '200':
          description: The whole object.
          headers:
            Last-Modified: {$ref: '#/components/headers/LastModified'}
            ETag: {$ref: '#/components/headers/ETag'}
            Accept-Ranges: {$ref: '#/components/headers/AcceptRanges'}
            Content-Type: {$ref: '#/components/headers/ContentType'}
            Content-Length: {$ref: '#/components/headers/ContentLength'}
            Cache-Control: {$ref: '#/components/headers/Stored'}
            Content-Disposition: {$ref: '#/components/headers/Stored'}
            Content-Encoding: {$ref: '#/components/headers/Stored'}
            Content-Language: {$ref: '#/components/headers/Stored'}
            Expires: {$ref: '#/components/headers/Stored'}
            x-amz-meta-*: {$ref: '#/components/headers/UserMetadata'}
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-storage-class: {$ref: '#/components/headers/StorageClass'}
            x-amz-website-redirect-location: {$ref: '#/components/headers/WebsiteRedirect'}
            x-amz-tagging-count: {$ref: '#/components/headers/TaggingCount'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
            x-amz-checksum-type: {$ref: '#/components/headers/ChecksumType'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
            x-amz-expiration: {$ref: '#/components/headers/Expiration'}
            x-amz-restore: {$ref: '#/components/headers/Restore'}
            x-amz-replication-status: {$ref: '#/components/headers/ReplicationStatus'}
            x-amz-object-lock-mode: {$ref: '#/components/headers/ObjectLock'}
            x-amz-object-lock-retain-until-date: {$ref: '#/components/headers/ObjectLock'}
            x-amz-object-lock-legal-hold: {$ref: '#/components/headers/ObjectLock'}
          content: {'*/*': {schema: {type: string, format: binary}}}
        '206':
          description: A range of bytes, or a part.
          headers:
            Last-Modified: {$ref: '#/components/headers/LastModified'}
            ETag: {$ref: '#/components/headers/ETag'}
            Accept-Ranges: {$ref: '#/components/headers/AcceptRanges'}
            Content-Type: {$ref: '#/components/headers/ContentType'}
            Content-Length: {$ref: '#/components/headers/ContentLength'}
            Cache-Control: {$ref: '#/components/headers/Stored'}
            Content-Disposition: {$ref: '#/components/headers/Stored'}
            Content-Encoding: {$ref: '#/components/headers/Stored'}
            Content-Language: {$ref: '#/components/headers/Stored'}
            Expires: {$ref: '#/components/headers/Stored'}
            x-amz-meta-*: {$ref: '#/components/headers/UserMetadata'}
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-storage-class: {$ref: '#/components/headers/StorageClass'}
            x-amz-website-redirect-location: {$ref: '#/components/headers/WebsiteRedirect'}
            x-amz-tagging-count: {$ref: '#/components/headers/TaggingCount'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
            x-amz-checksum-type: {$ref: '#/components/headers/ChecksumType'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
            x-amz-expiration: {$ref: '#/components/headers/Expiration'}
            x-amz-restore: {$ref: '#/components/headers/Restore'}
            x-amz-replication-status: {$ref: '#/components/headers/ReplicationStatus'}
            x-amz-object-lock-mode: {$ref: '#/components/headers/ObjectLock'}
            x-amz-object-lock-retain-until-date: {$ref: '#/components/headers/ObjectLock'}
            x-amz-object-lock-legal-hold: {$ref: '#/components/headers/ObjectLock'}
            Content-Range: {$ref: '#/components/headers/ContentRange'}
            x-amz-mp-parts-count: {$ref: '#/components/headers/PartsCount'}
          content: {'*/*': {schema: {type: string, format: binary}}}
        '304': {$ref: '#/components/responses/NotModified'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '416': {$ref: '#/components/responses/RangeNotSatisfiable'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [InvalidPartNumber, InvalidRange, MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion, NotImplemented,
        NotModified, PreconditionFailed]
    head:
      operationId: HeadObject
      tags: [Objects]
      summary: HeadObject
      x-iam-action: s3:GetObject
      x-iam-version-action: s3:GetObjectVersion
      description: Return the same headers as GetObject, without the body. Range and conditional headers apply.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/PartNumberQuery'}
        - {$ref: '#/components/parameters/ResponseCacheControl'}
        - {$ref: '#/components/parameters/ResponseContentDisposition'}
        - {$ref: '#/components/parameters/ResponseContentEncoding'}
        - {$ref: '#/components/parameters/ResponseContentLanguage'}
        - {$ref: '#/components/parameters/ResponseContentType'}
        - {$ref: '#/components/parameters/ResponseExpires'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/IfModifiedSince'}
        - {$ref: '#/components/parameters/IfUnmodifiedSince'}
        - {$ref: '#/components/parameters/Range'}
        - {$ref: '#/components/parameters/ChecksumMode'}
        - {$ref: '#/components/parameters/ExpectedBucketOwner'}
      responses:
        '200':
          description: The whole object.
          headers:
            Last-Modified: {$ref: '#/components/headers/LastModified'}
            ETag: {$ref: '#/components/headers/ETag'}
            Accept-Ranges: {$ref: '#/components/headers/AcceptRanges'}
            Content-Type: {$ref: '#/components/headers/ContentType'}
            Content-Length: {$ref: '#/components/headers/ContentLength'}
            Cache-Control: {$ref: '#/components/headers/Stored'}
            Content-Disposition: {$ref: '#/components/headers/Stored'}
            Content-Encoding: {$ref: '#/components/headers/Stored'}
            Content-Language: {$ref: '#/components/headers/Stored'}
            Expires: {$ref: '#/components/headers/Stored'}
            x-amz-meta-*: {$ref: '#/components/headers/UserMetadata'}
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-storage-class: {$ref: '#/components/headers/StorageClass'}
            x-amz-website-redirect-location: {$ref: '#/components/headers/WebsiteRedirect'}
            x-amz-tagging-count: {$ref: '#/components/headers/TaggingCount'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
            x-amz-checksum-type: {$ref: '#/components/headers/ChecksumType'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
            x-amz-expiration: {$ref: '#/components/headers/Expiration'}
            x-amz-restore: {$ref: '#/components/headers/Restore'}
            x-amz-replication-status: {$ref: '#/components/headers/ReplicationStatus'}
            x-amz-object-lock-mode: {$ref: '#/components/headers/ObjectLock'}
            x-amz-object-lock-retain-until-date: {$ref: '#/components/headers/ObjectLock'}
            x-amz-object-lock-legal-hold: {$ref: '#/components/headers/ObjectLock'}
        '206':
          description: A range of bytes, or a part.
          headers:
            Last-Modified: {$ref: '#/components/headers/LastModified'}
            ETag: {$ref: '#/components/headers/ETag'}
            Accept-Ranges: {$ref: '#/components/headers/AcceptRanges'}
            Content-Type: {$ref: '#/components/headers/ContentType'}
            Content-Length: {$ref: '#/components/headers/ContentLength'}
            Cache-Control: {$ref: '#/components/headers/Stored'}
            Content-Disposition: {$ref: '#/components/headers/Stored'}
            Content-Encoding: {$ref: '#/components/headers/Stored'}
            Content-Language: {$ref: '#/components/headers/Stored'}
            Expires: {$ref: '#/components/headers/Stored'}
            x-amz-meta-*: {$ref: '#/components/headers/UserMetadata'}
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-storage-class: {$ref: '#/components/headers/StorageClass'}
            x-amz-website-redirect-location: {$ref: '#/components/headers/WebsiteRedirect'}
            x-amz-tagging-count: {$ref: '#/components/headers/TaggingCount'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
            x-amz-checksum-type: {$ref: '#/components/headers/ChecksumType'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
            x-amz-expiration: {$ref: '#/components/headers/Expiration'}
            x-amz-restore: {$ref: '#/components/headers/Restore'}
            x-amz-replication-status: {$ref: '#/components/headers/ReplicationStatus'}
            x-amz-object-lock-mode: {$ref: '#/components/headers/ObjectLock'}
            x-amz-object-lock-retain-until-date: {$ref: '#/components/headers/ObjectLock'}
            x-amz-object-lock-legal-hold: {$ref: '#/components/headers/ObjectLock'}
            Content-Range: {$ref: '#/components/headers/ContentRange'}
            x-amz-mp-parts-count: {$ref: '#/components/headers/PartsCount'}
        '304': {$ref: '#/components/responses/NotModified'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '416': {$ref: '#/components/responses/RangeNotSatisfiable'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [InvalidPartNumber, InvalidRange, MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion, NotImplemented,
        NotModified, PreconditionFailed]
    put:
      operationId: PutObject
      tags: [Objects]
      summary: PutObject
      x-iam-action: s3:PutObject
      description: Store an object. It is durable by the time the response is sent.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/CacheControl'}
        - {$ref: '#/components/parameters/ContentDisposition'}
        - {$ref: '#/components/parameters/ContentEncoding'}
        - {$ref: '#/components/parameters/ContentLanguage'}
        - {$ref: '#/components/parameters/Expires'}
        - {$ref: '#/components/parameters/UserMetadata'}
        - {$ref: '#/components/parameters/StorageClass'}
        - {$ref: '#/components/parameters/WebsiteRedirect'}
        - {$ref: '#/components/parameters/Tagging'}
        - {$ref: '#/components/parameters/CannedAcl'}
        - {$ref: '#/components/parameters/GrantHeaders'}
        - {$ref: '#/components/parameters/ObjectLockMode'}
        - {$ref: '#/components/parameters/ObjectLockUntil'}
        - {$ref: '#/components/parameters/ObjectLockLegalHold'}
        - {$ref: '#/components/parameters/ServerSideEncryption'}
        - {$ref: '#/components/parameters/KmsKeyId'}
        - {$ref: '#/components/parameters/KmsContext'}
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
        - {$ref: '#/components/parameters/WriteIfMatch'}
        - {$ref: '#/components/parameters/WriteIfNoneMatch'}
        - {$ref: '#/components/parameters/WriteIfUnmodifiedSince'}
        - {$ref: '#/components/parameters/WriteOffset'}
        - {$ref: '#/components/parameters/Unpack'}
        - {$ref: '#/components/parameters/ContentMd5'}
        - {$ref: '#/components/parameters/ContentSha256'}
        - {$ref: '#/components/parameters/Checksum'}
        - {$ref: '#/components/parameters/SdkChecksumAlgorithm'}
        - {$ref: '#/components/parameters/Trailer'}
        - {$ref: '#/components/parameters/DecodedContentLength'}
        - {$ref: '#/components/parameters/ExpectedBucketOwner'}
      requestBody:
        description: The object's content. It is aws-chunked if x-amz-content-sha256 is STREAMING-….
        required: true
        content: {'*/*': {schema: {type: string, format: binary}}}
      responses:
        '200':
          description: Stored.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
            x-amz-checksum-type: {$ref: '#/components/headers/ChecksumType'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
            x-amz-expiration: {$ref: '#/components/headers/Expiration'}
            x-amz-object-size: {$ref: '#/components/headers/AppendedSize'}
            x-bleepstore-*: {$ref: '#/components/headers/Unpacked'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '411': {$ref: '#/components/responses/LengthRequired'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AccessControlListNotSupported, BadDigest, ConditionalRequestConflict, EncryptionTypeMismatch, EntityTooLarge, IncompleteBody,
        InvalidDigest, InvalidStorageClass, InvalidTag, InvalidWriteOffset, KeyTooLongError, MalformedTrailerError, MetadataTooLarge, MissingContentLength,
        NoSuchBucket, NoSuchKey, NotImplemented, PreconditionFailed, TooManyParts, UnresolvableGrantByEmailAddress, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteObject
      tags: [Objects]
      summary: DeleteObject
      x-iam-action: s3:DeleteObject
      x-iam-version-action: s3:DeleteObjectVersion
      description: >-
        Delete the current object or the given version. In a versioned bucket, a request without a version id adds a
        delete marker. Succeeds even if the object or version does not exist.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/DeleteIfMatch'}
        - {$ref: '#/components/parameters/WriteIfNoneMatch'}
        - {$ref: '#/components/parameters/WriteIfUnmodifiedSince'}
        - {$ref: '#/components/parameters/IfMatchSize'}
        - {$ref: '#/components/parameters/IfMatchLastModified'}
        - {$ref: '#/components/parameters/BypassGovernanceRetention'}
        - {$ref: '#/components/parameters/ExpectedBucketOwner'}
      responses:
        '204':
          description: The object was deleted, or hidden by a delete marker.
          headers:
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-delete-marker: {$ref: '#/components/headers/DeleteMarker'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AccessDenied, NoSuchBucket, NoSuchKey, NotImplemented, PreconditionFailed]

  /{bucket}/{key}#x-amz-copy-source:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
    put:
      operationId: CopyObject
      tags: [Objects]
      summary: CopyObject
      x-iam-action: s3:PutObject
      description: >-
        Copy an object to another key. The copy shares the source's bytes, and has the same ETag, checksum and parts.
      parameters:
        - {$ref: '#/components/parameters/CopySource'}
        - {$ref: '#/components/parameters/CopySourceIfMatch'}
        - {$ref: '#/components/parameters/CopySourceIfNoneMatch'}
        - {$ref: '#/components/parameters/CopySourceIfModifiedSince'}
        - {$ref: '#/components/parameters/CopySourceIfUnmodifiedSince'}
        - {$ref: '#/components/parameters/SourceExpectedBucketOwner'}
        - {$ref: '#/components/parameters/MetadataDirective'}
        - {$ref: '#/components/parameters/TaggingDirective'}
        - {$ref: '#/components/parameters/CacheControl'}
        - {$ref: '#/components/parameters/ContentDisposition'}
        - {$ref: '#/components/parameters/ContentEncoding'}
        - {$ref: '#/components/parameters/ContentLanguage'}
        - {$ref: '#/components/parameters/Expires'}
        - {$ref: '#/components/parameters/UserMetadata'}
        - {$ref: '#/components/parameters/StorageClass'}
        - {$ref: '#/components/parameters/WebsiteRedirect'}
        - {$ref: '#/components/parameters/Tagging'}
        - {$ref: '#/components/parameters/CannedAcl'}
        - {$ref: '#/components/parameters/GrantHeaders'}
        - {$ref: '#/components/parameters/ObjectLockMode'}
        - {$ref: '#/components/parameters/ObjectLockUntil'}
        - {$ref: '#/components/parameters/ObjectLockLegalHold'}
        - {$ref: '#/components/parameters/ServerSideEncryption'}
        - {$ref: '#/components/parameters/KmsKeyId'}
        - {$ref: '#/components/parameters/KmsContext'}
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
        - {$ref: '#/components/parameters/SourceCustomerKey'}
        - {$ref: '#/components/parameters/ChecksumAlgorithm'}
        - {$ref: '#/components/parameters/WriteIfMatch'}
        - {$ref: '#/components/parameters/WriteIfNoneMatch'}
        - {$ref: '#/components/parameters/WriteIfUnmodifiedSince'}
        - {$ref: '#/components/parameters/AnnotationDirective'}
        - {$ref: '#/components/parameters/ExpectedBucketOwner'}
      responses:
        '200':
          description: Copied.
          headers:
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-copy-source-version-id: {$ref: '#/components/headers/CopySourceVersionId'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
            x-amz-expiration: {$ref: '#/components/headers/Expiration'}
          content: {application/xml: {schema: {$ref: '#/components/schemas/CopyObjectResult'}}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AccessControlListNotSupported, ConditionalRequestConflict, InvalidStorageClass, InvalidTag, KeyTooLongError,
        MetadataTooLarge, NoSuchBucket, NoSuchKey, NoSuchVersion, NotImplemented, PreconditionFailed, UnresolvableGrantByEmailAddress]

  /{bucket}/{key}?acl:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetObjectAcl
      tags: [Access]
      summary: GetObjectAcl
      x-iam-action: s3:GetObjectAcl
      x-iam-version-action: s3:GetObjectVersionAcl
      description: Return the object's effective ACL.
      security: [{signature: []}, {presigned: []}, {}]
      parameters: [{$ref: '#/components/parameters/VersionIdQuery'}]
      responses:
        '200':
          description: The ACL.
          headers: {x-amz-version-id: {$ref: '#/components/headers/VersionId'}}
          content: {application/xml: {schema: {$ref: '#/components/schemas/AccessControlPolicy'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion]
    put:
      operationId: PutObjectAcl
      tags: [Access]
      summary: PutObjectAcl
      x-iam-action: s3:PutObjectAcl
      x-iam-version-action: s3:PutObjectVersionAcl
      description: >-
        Replace the ACL, using either headers or an XML body, but not both. ETag and Last-Modified do not change.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/CannedAcl'}
        - {$ref: '#/components/parameters/GrantHeaders'}
      requestBody:
        required: false
        content: {application/xml: {schema: {$ref: '#/components/schemas/AccessControlPolicy'}}}
      responses:
        '200':
          description: Replaced.
          headers: {x-amz-version-id: {$ref: '#/components/headers/VersionId'}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AccessControlListNotSupported, BadDigest, IncompleteBody, InvalidDigest, MalformedACLError, MaxMessageLengthExceeded,
        MethodNotAllowed, MissingSecurityHeader, NoSuchBucket, NoSuchKey, NoSuchVersion, UnexpectedContent, UnresolvableGrantByEmailAddress,
        XAmzContentSHA256Mismatch]

  /{bucket}/{key}?attributes:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetObjectAttributes
      tags: [Objects]
      summary: GetObjectAttributes
      x-iam-action: s3:GetObjectAttributes
      x-iam-version-action: s3:GetObjectVersionAttributes
      description: Return selected attributes of an object in one document.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
        - {$ref: '#/components/parameters/ObjectAttributes'}
        - {$ref: '#/components/parameters/MaxPartsHeader'}
        - {$ref: '#/components/parameters/PartNumberMarkerHeader'}
      responses:
        '200':
          description: The requested attributes, if the object has them.
          headers:
            Last-Modified: {$ref: '#/components/headers/LastModified'}
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
          content:
            application/xml: {schema: {$ref: '#/components/schemas/GetObjectAttributesResponse'}}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion]

  /{bucket}/{key}?tagging:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetObjectTagging
      tags: [Tagging]
      summary: GetObjectTagging
      x-iam-action: s3:GetObjectTagging
      x-iam-version-action: s3:GetObjectVersionTagging
      description: Return the object's tags. The set is empty if it has none.
      parameters: [{$ref: '#/components/parameters/VersionIdQuery'}]
      responses:
        '200':
          description: The tags.
          headers: {x-amz-version-id: {$ref: '#/components/headers/VersionId'}}
          content: {application/xml: {schema: {$ref: '#/components/schemas/Tagging'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion]
    put:
      operationId: PutObjectTagging
      tags: [Tagging]
      summary: PutObjectTagging
      x-iam-action: s3:PutObjectTagging
      x-iam-version-action: s3:PutObjectVersionTagging
      description: Replace the object's tags. An object can have at most 10. ETag and Last-Modified do not change.
      parameters: [{$ref: '#/components/parameters/VersionIdQuery'}]
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/Tagging'}}}
      responses:
        '200':
          description: Replaced.
          headers: {x-amz-version-id: {$ref: '#/components/headers/VersionId'}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidTag, MalformedXML, MaxMessageLengthExceeded, MethodNotAllowed,
        NoSuchBucket, NoSuchKey, NoSuchVersion, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteObjectTagging
      tags: [Tagging]
      summary: DeleteObjectTagging
      x-iam-action: s3:DeleteObjectTagging
      x-iam-version-action: s3:DeleteObjectVersionTagging
      description: Delete the tags.
      parameters: [{$ref: '#/components/parameters/VersionIdQuery'}]
      responses:
        '204':
          description: The tags were deleted.
          headers: {x-amz-version-id: {$ref: '#/components/headers/VersionId'}}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion]

  /{bucket}/{key}?uploadId:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: ListParts
      tags: [Multipart]
      summary: ListParts
      x-iam-action: s3:ListMultipartUploadParts
      description: >-
        List the parts of an open upload by part number. The upload's initiator and the bucket owner may do this.
      parameters:
        - {$ref: '#/components/parameters/UploadId'}
        - {$ref: '#/components/parameters/PartNumberMarker'}
        - {$ref: '#/components/parameters/MaxParts'}
        - {$ref: '#/components/parameters/EncodingType'}
      responses:
        '200':
          description: One page of parts.
          headers:
            x-amz-abort-date: {$ref: '#/components/headers/AbortDate'}
            x-amz-abort-rule-id: {$ref: '#/components/headers/AbortRuleId'}
          content: {application/xml: {schema: {$ref: '#/components/schemas/ListPartsResult'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchUpload]
    put:
      operationId: UploadPart
      tags: [Multipart]
      summary: UploadPart
      x-iam-action: s3:PutObject
      description: Store one part. Uploading the same part number again replaces the part.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
        - {$ref: '#/components/parameters/UploadId'}
        - {$ref: '#/components/parameters/RequiredPartNumber'}
        - {$ref: '#/components/parameters/ContentMd5'}
        - {$ref: '#/components/parameters/ContentSha256'}
        - {$ref: '#/components/parameters/Checksum'}
        - {$ref: '#/components/parameters/SdkChecksumAlgorithm'}
        - {$ref: '#/components/parameters/Trailer'}
        - {$ref: '#/components/parameters/DecodedContentLength'}
      requestBody:
        description: The object's content. It is aws-chunked if x-amz-content-sha256 is STREAMING-….
        required: true
        content: {'*/*': {schema: {type: string, format: binary}}}
      responses:
        '200':
          description: Stored.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '411': {$ref: '#/components/responses/LengthRequired'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, EntityTooLarge, IncompleteBody, InvalidDigest, MalformedTrailerError, MissingContentLength,
        NoSuchBucket, NoSuchUpload, NotImplemented, XAmzContentSHA256Mismatch]
    post:
      operationId: CompleteMultipartUpload
      tags: [Multipart]
      summary: CompleteMultipartUpload
      x-iam-action: s3:PutObject
      description: Combine the listed parts into one object. A retry after a lost response gets the same response.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/UploadId'}
        - {$ref: '#/components/parameters/ObjectChecksum'}
        - {$ref: '#/components/parameters/ChecksumType'}
        - {$ref: '#/components/parameters/MpObjectSize'}
        - {$ref: '#/components/parameters/WriteIfMatch'}
        - {$ref: '#/components/parameters/WriteIfNoneMatch'}
        - {$ref: '#/components/parameters/WriteIfUnmodifiedSince'}
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/CompleteMultipartUpload'}}}
      responses:
        '200':
          description: The object was created.
          headers:
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
            x-amz-expiration: {$ref: '#/components/headers/Expiration'}
          content:
            application/xml: {schema: {$ref: '#/components/schemas/CompleteMultipartUploadResult'}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, ConditionalRequestConflict, EntityTooLarge, EntityTooSmall, IncompleteBody, InvalidDigest, InvalidPart,
        InvalidPartOrder, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, NoSuchKey, NoSuchUpload, NotImplemented,
        PreconditionFailed, XAmzContentSHA256Mismatch]
    delete:
      operationId: AbortMultipartUpload
      tags: [Multipart]
      summary: AbortMultipartUpload
      x-iam-action: s3:AbortMultipartUpload
      description: >-
        Abort an upload and discard its parts. The upload's initiator and the bucket owner may do this. A repeated
        request succeeds until garbage collection has deleted the parts.
      parameters: [{$ref: '#/components/parameters/UploadId'}]
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchUpload]

  /{bucket}/{key}?uploadId#x-amz-copy-source:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    put:
      operationId: UploadPartCopy
      tags: [Multipart]
      summary: UploadPartCopy
      x-iam-action: s3:PutObject
      description: Copy an existing object, or a range of it, as a part.
      parameters:
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
        - {$ref: '#/components/parameters/SourceCustomerKey'}
        - {$ref: '#/components/parameters/UploadId'}
        - {$ref: '#/components/parameters/RequiredPartNumber'}
        - {$ref: '#/components/parameters/CopySource'}
        - {$ref: '#/components/parameters/CopySourceIfMatch'}
        - {$ref: '#/components/parameters/CopySourceIfNoneMatch'}
        - {$ref: '#/components/parameters/CopySourceIfModifiedSince'}
        - {$ref: '#/components/parameters/CopySourceIfUnmodifiedSince'}
        - {$ref: '#/components/parameters/SourceExpectedBucketOwner'}
        - {$ref: '#/components/parameters/CopySourceRange'}
      responses:
        '200':
          description: Stored.
          headers:
            x-amz-copy-source-version-id: {$ref: '#/components/headers/CopySourceVersionId'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
          content: {application/xml: {schema: {$ref: '#/components/schemas/CopyPartResult'}}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '416': {$ref: '#/components/responses/RangeNotSatisfiable'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [EntityTooLarge, InvalidRange, NoSuchBucket, NoSuchKey, NoSuchUpload, NoSuchVersion, NotImplemented, PreconditionFailed]

  /{bucket}/{key}?uploads:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    post:
      operationId: CreateMultipartUpload
      tags: [Multipart]
      summary: CreateMultipartUpload
      x-iam-action: s3:PutObject
      description: >-
        Start a multipart upload. This request sets the metadata, ACL, tags, storage class and checksum algorithm.
      parameters:
        - {$ref: '#/components/parameters/CacheControl'}
        - {$ref: '#/components/parameters/ContentDisposition'}
        - {$ref: '#/components/parameters/ContentEncoding'}
        - {$ref: '#/components/parameters/ContentLanguage'}
        - {$ref: '#/components/parameters/Expires'}
        - {$ref: '#/components/parameters/UserMetadata'}
        - {$ref: '#/components/parameters/StorageClass'}
        - {$ref: '#/components/parameters/WebsiteRedirect'}
        - {$ref: '#/components/parameters/Tagging'}
        - {$ref: '#/components/parameters/CannedAcl'}
        - {$ref: '#/components/parameters/GrantHeaders'}
        - {$ref: '#/components/parameters/ObjectLockMode'}
        - {$ref: '#/components/parameters/ObjectLockUntil'}
        - {$ref: '#/components/parameters/ObjectLockLegalHold'}
        - {$ref: '#/components/parameters/ServerSideEncryption'}
        - {$ref: '#/components/parameters/KmsKeyId'}
        - {$ref: '#/components/parameters/KmsContext'}
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
        - {$ref: '#/components/parameters/ChecksumAlgorithm'}
        - {$ref: '#/components/parameters/ChecksumType'}
      responses:
        '200':
          description: The upload is open.
          headers:
            x-amz-abort-date: {$ref: '#/components/headers/AbortDate'}
            x-amz-abort-rule-id: {$ref: '#/components/headers/AbortRuleId'}
            x-amz-checksum-algorithm: {$ref: '#/components/headers/ChecksumAlgorithm'}
            x-amz-checksum-type: {$ref: '#/components/headers/ChecksumType'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
          content:
            application/xml: {schema: {$ref: '#/components/schemas/InitiateMultipartUploadResult'}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AccessControlListNotSupported, InvalidStorageClass, InvalidTag, KeyTooLongError, MetadataTooLarge, NoSuchBucket,
        NotImplemented, UnresolvableGrantByEmailAddress]

  /{bucket}?abac:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketAbac
      tags: [Access]
      summary: GetBucketAbac
      x-iam-action: s3:GetBucketAbac
      description: Return whether policy conditions may use the bucket's tags.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/AbacStatus'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: PutBucketAbac
      tags: [Access]
      summary: PutBucketAbac
      x-iam-action: s3:PutBucketAbac
      description: Set whether policy conditions may use the bucket's tags.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/AbacStatus'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]

  /{bucket}?accelerate:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketAccelerateConfiguration
      tags: [Buckets]
      summary: GetBucketAccelerateConfiguration
      x-iam-action: s3:GetAccelerateConfiguration
      description: Return the status that PutBucketAccelerateConfiguration stored.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/AccelerateConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: PutBucketAccelerateConfiguration
      tags: [Buckets]
      summary: PutBucketAccelerateConfiguration
      x-iam-action: s3:PutAccelerateConfiguration
      description: Store the transfer acceleration status. This server has no accelerated endpoint.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/AccelerateConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidRequest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]

  /{bucket}?analytics:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketAnalyticsConfiguration
      tags: [Reports]
      summary: GetBucketAnalyticsConfiguration
      x-iam-action: s3:GetAnalyticsConfiguration
      description: List the configurations by id, 100 at a time. With an id, return that AnalyticsConfiguration as the root element.
      parameters:
        - {$ref: '#/components/parameters/ConfigurationId'}
        - {$ref: '#/components/parameters/ContinuationToken'}
      responses:
        '200':
          description: One page of the list.
          content:
            application/xml: {schema: {$ref: '#/components/schemas/ListBucketAnalyticsConfigurationResult'}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchConfiguration]
    put:
      operationId: PutBucketAnalyticsConfiguration
      tags: [Reports]
      summary: PutBucketAnalyticsConfiguration
      x-iam-action: s3:PutAnalyticsConfiguration
      description: Add or replace the configuration of a daily analysis of storage classes by age.
      parameters: [{$ref: '#/components/parameters/ConfigurationId'}]
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/AnalyticsConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidTag, KeyTooLongError, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, OperationAborted, TooManyConfigurations, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketAnalyticsConfiguration
      tags: [Reports]
      summary: DeleteBucketAnalyticsConfiguration
      x-iam-action: s3:PutAnalyticsConfiguration
      description: Delete a configuration. It is not an error if it does not exist.
      parameters: [{$ref: '#/components/parameters/ConfigurationId'}]
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, OperationAborted]

  /{bucket}?bleepstore-archive:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
      - {$ref: '#/components/parameters/ArchiveKind'}
      - {$ref: '#/components/parameters/Unreadable'}
    get:
      operationId: DownloadObjects
      tags: [Archives]
      summary: DownloadObjects
      x-iam-action: s3:ListBucket
      description: Download all objects under a prefix as one archive. This is a BleepStore extension.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/StartAfter'}
      responses:
        '200': {$ref: '#/components/responses/Archive'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    post:
      operationId: DownloadListedObjects
      tags: [Archives]
      summary: DownloadListedObjects
      x-iam-action: s3:GetObject
      description: Download the listed objects as one archive, in the order of the list. This is a BleepStore extension.
      security: [{signature: []}, {presigned: []}, {}]
      requestBody:
        required: true
        content: {application/json: {schema: {type: array, minItems: 1, maxItems: 10000, items: {type: string}}}}
      responses:
        '200': {$ref: '#/components/responses/Archive'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, KeyTooLongError, MaxMessageLengthExceeded, NoSuchBucket, NoSuchKey, XAmzContentSHA256Mismatch]

  /{bucket}?bleepstore-usage:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetFolderSizes
      tags: [Sizes and queries]
      summary: GetFolderSizes
      x-iam-action: s3:ListBucket
      description: >-
        Add up the next objects, old versions and unfinished uploads by folder. Each counts in one folder of one page,
        so the client adds the pages and the subfolders. This is a BleepStore extension.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/NextToken'}
        - name: depth
          in: query
          description: How many levels of folders below the prefix to tell apart.
          schema: {type: integer, minimum: 0, maximum: 100, default: 1}
      responses:
        '200':
          description: One page of sums. A number is null if the caller may not know it.
          headers:
            x-bleepstore-next-token: {$ref: '#/components/headers/NextToken'}
          content:
            application/json:
              schema:
                type: object
                required: [folders]
                properties:
                  folders:
                    type: array
                    items:
                      type: object
                      required: [folder, objects, size_bytes, old_versions, old_bytes, delete_markers, uploads, upload_bytes]
                      properties:
                        folder: {type: string}
                        objects: {type: integer}
                        size_bytes: {type: integer}
                        old_versions: {type: [integer, 'null']}
                        old_bytes: {type: [integer, 'null']}
                        delete_markers: {type: [integer, 'null']}
                        uploads: {type: [integer, 'null']}
                        upload_bytes: {type: [integer, 'null']}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?bleepstore-rows:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: ListRows
      tags: [Sizes and queries]
      summary: ListRows
      x-iam-action: s3:ListBucketVersions
      description: >-
        List objects with their metadata, tags and locks, as JSON Lines. Without with-versions, the action is
        s3:ListBucket. Columns that a listing lacks need permissions on each object. This is a BleepStore extension.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/NextToken'}
        - {$ref: '#/components/parameters/Unreadable'}
        - name: columns
          in: query
          description: The names of the wanted columns, separated by commas. The default is those that a listing shows.
          schema: {type: string}
        - name: with-versions
          in: query
          description: If present, with any value, old versions and delete markers are listed too.
          schema: {type: string}
      responses:
        '200':
          description: One page of rows, each a JSON object on a line of its own.
          headers:
            x-bleepstore-next-token: {$ref: '#/components/headers/NextToken'}
            x-bleepstore-skipped:
              description: The number of unreadable rows that this page leaves out.
              schema: {type: string}
          content: {application/x-ndjson: {schema: {type: string}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?cors:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketCors
      tags: [CORS]
      summary: GetBucketCors
      x-iam-action: s3:GetBucketCORS
      description: Return the CORS rules, which say which other origins may access the bucket.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/CORSConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchCORSConfiguration]
    put:
      operationId: PutBucketCors
      tags: [CORS]
      summary: PutBucketCors
      x-iam-action: s3:PutBucketCORS
      description: Set the CORS rules, which allow pages from other origins to access the bucket.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/CORSConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidRequest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketCors
      tags: [CORS]
      summary: DeleteBucketCors
      x-iam-action: s3:PutBucketCORS
      description: Delete the configuration. Succeeds even if there is none.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?encryption:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketEncryption
      tags: [Encryption]
      summary: GetBucketEncryption
      x-iam-action: s3:GetEncryptionConfiguration
      description: Return the default encryption for new objects.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/ServerSideEncryptionConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, ServerSideEncryptionConfigurationNotFoundError]
    put:
      operationId: PutBucketEncryption
      tags: [Encryption]
      summary: PutBucketEncryption
      x-iam-action: s3:PutEncryptionConfiguration
      description: >-
        Set the default encryption for new objects, and the kinds of encryption to reject. Existing objects do not
        change.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/ServerSideEncryptionConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, NotImplemented,
        XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketEncryption
      tags: [Encryption]
      summary: DeleteBucketEncryption
      x-iam-action: s3:PutEncryptionConfiguration
      description: Delete the configuration. Succeeds even if there is none.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?default-storage-class:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketDefaultStorageClass
      tags: [Not configured]
      summary: GetBucketDefaultStorageClass
      x-iam-action: s3:GetBucketDefaultStorageClass
      x-status: unconfigured
      description: Returns STANDARD, because the default storage class cannot be changed.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/DefaultStorageClassConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: PutBucketDefaultStorageClass
      tags: [Not configured]
      summary: PutBucketDefaultStorageClass
      x-iam-action: s3:PutBucketDefaultStorageClass
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]

  /{bucket}?intelligent-tiering:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketIntelligentTieringConfiguration
      tags: [Not configured]
      summary: GetBucketIntelligentTieringConfiguration
      x-iam-action: s3:GetIntelligentTieringConfiguration
      x-status: unconfigured
      description: Not supported. Returns an empty list, or NoSuchConfiguration if an id is given.
      parameters:
        - {$ref: '#/components/parameters/ConfigurationId'}
        - {$ref: '#/components/parameters/ContinuationToken'}
      responses:
        '200':
          description: An empty list.
          content:
            application/xml:
              schema: {$ref: '#/components/schemas/ListBucketIntelligentTieringConfigurationsOutput'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchConfiguration]
    put:
      operationId: PutBucketIntelligentTieringConfiguration
      tags: [Not configured]
      summary: PutBucketIntelligentTieringConfiguration
      x-iam-action: s3:PutIntelligentTieringConfiguration
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      parameters: [{$ref: '#/components/parameters/ConfigurationId'}]
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]
    delete:
      operationId: DeleteBucketIntelligentTieringConfiguration
      tags: [Not configured]
      summary: DeleteBucketIntelligentTieringConfiguration
      x-iam-action: s3:PutIntelligentTieringConfiguration
      x-status: unconfigured
      description: Nothing is configured, so there is nothing to delete.
      parameters: [{$ref: '#/components/parameters/ConfigurationId'}]
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?inventory:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketInventoryConfiguration
      tags: [Reports]
      summary: GetBucketInventoryConfiguration
      x-iam-action: s3:GetInventoryConfiguration
      description: List the configurations by id, 100 at a time. With an id, return that InventoryConfiguration as the root element.
      parameters:
        - {$ref: '#/components/parameters/ConfigurationId'}
        - {$ref: '#/components/parameters/ContinuationToken'}
      responses:
        '200':
          description: One page of the list.
          content:
            application/xml: {schema: {$ref: '#/components/schemas/ListInventoryConfigurationsResult'}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchConfiguration]
    put:
      operationId: PutBucketInventoryConfiguration
      tags: [Reports]
      summary: PutBucketInventoryConfiguration
      x-iam-action: s3:PutInventoryConfiguration
      description: Add or replace the configuration of a daily or weekly list of the objects.
      parameters: [{$ref: '#/components/parameters/ConfigurationId'}]
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/InventoryConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidTag, KeyTooLongError, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, OperationAborted, TooManyConfigurations, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketInventoryConfiguration
      tags: [Reports]
      summary: DeleteBucketInventoryConfiguration
      x-iam-action: s3:PutInventoryConfiguration
      description: Delete a configuration. It is not an error if it does not exist.
      parameters: [{$ref: '#/components/parameters/ConfigurationId'}]
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, OperationAborted]

  /{bucket}?lifecycle:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketLifecycleConfiguration
      tags: [Lifecycle]
      summary: GetBucketLifecycleConfiguration
      x-iam-action: s3:GetLifecycleConfiguration
      description: Return the lifecycle rules as they were stored.
      responses:
        '200':
          description: The rules.
          headers: {x-amz-transition-default-minimum-object-size: {$ref: '#/components/headers/SmallObjects'}}
          content: {application/xml: {schema: {$ref: '#/components/schemas/LifecycleConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchLifecycleConfiguration]
    put:
      operationId: PutBucketLifecycleConfiguration
      tags: [Lifecycle]
      summary: PutBucketLifecycleConfiguration
      x-iam-action: s3:PutLifecycleConfiguration
      description: >-
        Replace the lifecycle rules. A bucket can have at most 1,000. An unknown element in a rule is rejected with
        NotImplemented.
      parameters:
        - {$ref: '#/components/parameters/SmallObjects'}
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/LifecycleConfiguration'}}}
      responses:
        '200':
          description: Done.
          headers: {x-amz-transition-default-minimum-object-size: {$ref: '#/components/headers/SmallObjects'}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidStorageClass, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket,
        NotImplemented, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketLifecycle
      tags: [Lifecycle]
      summary: DeleteBucketLifecycle
      x-iam-action: s3:PutLifecycleConfiguration
      description: Delete the lifecycle rules. Succeeds even if there are none.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?logging:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketLogging
      tags: [Access logs]
      summary: GetBucketLogging
      x-iam-action: s3:GetBucketLogging
      description: Return the target of the bucket's access logs. The document is empty if logging is off.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/BucketLoggingStatus'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: PutBucketLogging
      tags: [Access logs]
      summary: PutBucketLogging
      x-iam-action: s3:PutBucketLogging
      description: Log requests to this bucket as objects in another bucket. An empty document turns logging off.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/BucketLoggingStatus'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidTargetBucketForLogging, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]

  /{bucket}?metadataAnnotationTable:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    put:
      operationId: UpdateBucketMetadataAnnotationTableConfiguration
      tags: [Not configured]
      summary: UpdateBucketMetadataAnnotationTableConfiguration
      x-iam-action: s3:UpdateBucketMetadataAnnotationTableConfiguration
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]

  /{bucket}?metadataConfiguration:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketMetadataConfiguration
      tags: [Not configured]
      summary: GetBucketMetadataConfiguration
      x-iam-action: s3:GetBucketMetadataTableConfiguration
      x-status: unconfigured
      description: Not supported. Returns MetadataConfigurationNotFound.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [MetadataConfigurationNotFound, NoSuchBucket]
    post:
      operationId: CreateBucketMetadataConfiguration
      tags: [Not configured]
      summary: CreateBucketMetadataConfiguration
      x-iam-action: s3:CreateBucketMetadataTableConfiguration
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]
    delete:
      operationId: DeleteBucketMetadataConfiguration
      tags: [Not configured]
      summary: DeleteBucketMetadataConfiguration
      x-iam-action: s3:DeleteBucketMetadataTableConfiguration
      x-status: unconfigured
      description: Nothing is configured, so there is nothing to delete.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?metadataInventoryTable:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    put:
      operationId: UpdateBucketMetadataInventoryTableConfiguration
      tags: [Not configured]
      summary: UpdateBucketMetadataInventoryTableConfiguration
      x-iam-action: s3:UpdateBucketMetadataInventoryTableConfiguration
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]

  /{bucket}?metadataJournalTable:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    put:
      operationId: UpdateBucketMetadataJournalTableConfiguration
      tags: [Not configured]
      summary: UpdateBucketMetadataJournalTableConfiguration
      x-iam-action: s3:UpdateBucketMetadataJournalTableConfiguration
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]

  /{bucket}?metadataTable:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketMetadataTableConfiguration
      tags: [Not configured]
      summary: GetBucketMetadataTableConfiguration
      x-iam-action: s3:GetBucketMetadataTableConfiguration
      x-status: unconfigured
      description: Not supported. Returns MetadataConfigurationNotFound.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [MetadataConfigurationNotFound, NoSuchBucket]
    post:
      operationId: CreateBucketMetadataTableConfiguration
      tags: [Not configured]
      summary: CreateBucketMetadataTableConfiguration
      x-iam-action: s3:CreateBucketMetadataTableConfiguration
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]
    delete:
      operationId: DeleteBucketMetadataTableConfiguration
      tags: [Not configured]
      summary: DeleteBucketMetadataTableConfiguration
      x-iam-action: s3:DeleteBucketMetadataTableConfiguration
      x-status: unconfigured
      description: Nothing is configured, so there is nothing to delete.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?metrics:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketMetricsConfiguration
      tags: [Reports]
      summary: GetBucketMetricsConfiguration
      x-iam-action: s3:GetMetricsConfiguration
      description: List the configurations by id, 100 at a time. With an id, return that MetricsConfiguration as the root element.
      parameters:
        - {$ref: '#/components/parameters/ConfigurationId'}
        - {$ref: '#/components/parameters/ContinuationToken'}
      responses:
        '200':
          description: One page of the list.
          content:
            application/xml: {schema: {$ref: '#/components/schemas/ListMetricsConfigurationsResult'}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchConfiguration]
    put:
      operationId: PutBucketMetricsConfiguration
      tags: [Reports]
      summary: PutBucketMetricsConfiguration
      x-iam-action: s3:PutMetricsConfiguration
      description: Add or replace the configuration of request metrics for a filter.
      parameters: [{$ref: '#/components/parameters/ConfigurationId'}]
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/MetricsConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidTag, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, OperationAborted, TooManyConfigurations, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketMetricsConfiguration
      tags: [Reports]
      summary: DeleteBucketMetricsConfiguration
      x-iam-action: s3:PutMetricsConfiguration
      description: Delete a configuration. It is not an error if it does not exist.
      parameters: [{$ref: '#/components/parameters/ConfigurationId'}]
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, OperationAborted]

  /{bucket}?notification:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketNotificationConfiguration
      tags: [Notifications]
      summary: GetBucketNotificationConfiguration
      x-iam-action: s3:GetBucketNotification
      description: Return the bucket's notification rules.
      responses:
        '200':
          description: The rules, if any.
          content:
            application/xml: {schema: {$ref: '#/components/schemas/NotificationConfiguration'}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: PutBucketNotificationConfiguration
      tags: [Notifications]
      summary: PutBucketNotificationConfiguration
      x-iam-action: s3:PutBucketNotification
      description: Replace the bucket's notification rules. Each ARN must name a target of the server.
      parameters:
        - name: x-amz-skip-destination-validation
          in: header
          description: If true, the targets are not contacted and get no test event.
          schema: {type: boolean}
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/NotificationConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket,
        NotImplemented, XAmzContentSHA256Mismatch]

  /{bucket}?events:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: ListenBucketNotification
      tags: [Notifications]
      summary: ListenBucketNotification
      x-iam-action: s3:ListenBucketNotification
      description: >-
        Stream the bucket's events. Repeat `events` for each event name, as in `events=s3:ObjectCreated:*`. This is an
        extension of MinIO's.
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/Suffix'}
        - {$ref: '#/components/parameters/Ping'}
      responses:
        '200': {$ref: '#/components/responses/Events'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /?events:
    get:
      operationId: ListenNotification
      tags: [Notifications]
      summary: ListenNotification
      x-iam-action: s3:ListenNotification
      description: Like ListenBucketNotification, for all buckets to which the caller may listen.
      parameters:
        - {$ref: '#/components/parameters/Prefix'}
        - {$ref: '#/components/parameters/Suffix'}
        - {$ref: '#/components/parameters/Ping'}
      responses:
        '200': {$ref: '#/components/responses/Events'}
        default: {$ref: '#/components/responses/Error'}

  /{bucket}?object-lock:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetObjectLockConfiguration
      tags: [Object lock]
      summary: GetObjectLockConfiguration
      x-iam-action: s3:GetBucketObjectLockConfiguration
      description: Return whether the bucket has object lock, and its default retention.
      responses:
        '200':
          description: The requested setting.
          content: {application/xml: {schema: {$ref: '#/components/schemas/ObjectLockConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, ObjectLockConfigurationNotFoundError]
    put:
      operationId: PutObjectLockConfiguration
      tags: [Object lock]
      summary: PutObjectLockConfiguration
      x-iam-action: s3:PutBucketObjectLockConfiguration
      description: Enable object lock, or replace the default retention. Versioning must be enabled on the bucket.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/ObjectLockConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidBucketState, InvalidDigest, InvalidRetentionPeriod, MalformedXML,
        MaxMessageLengthExceeded, NoSuchBucket, NotImplemented, XAmzContentSHA256Mismatch]

  /{bucket}?policy:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketPolicy
      tags: [Access]
      summary: GetBucketPolicy
      x-iam-action: s3:GetBucketPolicy
      description: Return the bucket policy as it was stored.
      responses:
        '200':
          description: The policy.
          content: {application/json: {schema: {$ref: '#/components/schemas/Policy'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchBucketPolicy]
    put:
      operationId: PutBucketPolicy
      tags: [Access]
      summary: PutBucketPolicy
      x-iam-action: s3:PutBucketPolicy
      description: >-
        Replace the bucket policy. It may have at most 20,480 bytes, and must not contain anything that the server does
        not understand.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/Policy'}}}
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, MalformedPolicy, MaxMessageLengthExceeded, NoSuchBucket,
        XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketPolicy
      tags: [Access]
      summary: DeleteBucketPolicy
      x-iam-action: s3:DeleteBucketPolicy
      description: Delete the bucket policy. Succeeds even if there is none.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?policyStatus:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketPolicyStatus
      tags: [Access]
      summary: GetBucketPolicyStatus
      x-iam-action: s3:GetBucketPolicyStatus
      description: Return whether the bucket policy grants public access.
      responses:
        '200':
          description: The status.
          content: {application/xml: {schema: {$ref: '#/components/schemas/PolicyStatus'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchBucketPolicy]

  /{bucket}?publicAccessBlock:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetPublicAccessBlock
      tags: [Access]
      summary: GetPublicAccessBlock
      x-iam-action: s3:GetBucketPublicAccessBlock
      description: Return the bucket's public access block.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/PublicAccessBlockConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchPublicAccessBlockConfiguration]
    put:
      operationId: PutPublicAccessBlock
      tags: [Access]
      summary: PutPublicAccessBlock
      x-iam-action: s3:PutBucketPublicAccessBlock
      description: >-
        Set the public access block, which rejects or ignores ACLs and policies that would make the bucket public.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/PublicAccessBlockConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeletePublicAccessBlock
      tags: [Access]
      summary: DeletePublicAccessBlock
      x-iam-action: s3:PutBucketPublicAccessBlock
      description: Delete the configuration. Succeeds even if there is none.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?replication:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketReplication
      tags: [Replication]
      summary: GetBucketReplication
      x-iam-action: s3:GetReplicationConfiguration
      description: Return the replication rules.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/ReplicationConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, ReplicationConfigurationNotFoundError]
    put:
      operationId: PutBucketReplication
      tags: [Replication]
      summary: PutBucketReplication
      x-iam-action: s3:PutReplicationConfiguration
      description: Replace the replication rules. A destination is a remote target of this bucket, or another bucket of this server.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/ReplicationConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidStorageClass, InvalidTag, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketReplication
      tags: [Replication]
      summary: DeleteBucketReplication
      x-iam-action: s3:PutReplicationConfiguration
      description: Delete the replication rules. A client that is built on minio-go gets 200 instead of 204.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}?replication-metrics:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketReplicationMetrics
      tags: [Replication]
      summary: GetBucketReplicationMetrics
      x-iam-action: s3:GetReplicationConfiguration
      description: Return the backlog and the counters of each destination. This is a MinIO extension.
      responses:
        '200':
          description: The statistics.
          content: {application/json: {schema: {type: object}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, ReplicationConfigurationNotFoundError]

  /{bucket}?replication-reset:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    put:
      operationId: ResetBucketReplication
      tags: [Replication]
      summary: ResetBucketReplication
      x-iam-action: s3:ResetBucketReplicationState
      description: Start a resync. This is a MinIO extension.
      parameters:
        - {name: arn, in: query, description: Only this destination., schema: {type: string}}
        - {name: older-than, in: query, description: Not implemented., schema: {type: string}}
        - {name: reset-id, in: query, description: Ignored., schema: {type: string}}
      responses:
        '200':
          description: The resyncs that were started.
          content: {application/json: {schema: {type: object}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, ReplicationConfigurationNotFoundError]

  /{bucket}?replication-reset-status:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketReplicationReset
      tags: [Replication]
      summary: GetBucketReplicationReset
      x-iam-action: s3:ResetBucketReplicationState
      description: Return the progress of the latest resync. This is a MinIO extension.
      parameters:
        - {name: arn, in: query, description: Only this destination., schema: {type: string}}
      responses:
        '200':
          description: The resyncs.
          content: {application/json: {schema: {type: object}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, ReplicationConfigurationNotFoundError]

  /{bucket}?requestPayment:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketRequestPayment
      tags: [Buckets]
      summary: GetBucketRequestPayment
      x-iam-action: s3:GetBucketRequestPayment
      description: Return who pays for requests.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/RequestPaymentConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]
    put:
      operationId: PutBucketRequestPayment
      tags: [Buckets]
      summary: PutBucketRequestPayment
      x-iam-action: s3:PutBucketRequestPayment
      description: >-
        Set who pays for requests. With Requester, callers other than the owner must send x-amz-request-payer.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/RequestPaymentConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]

  /{bucket}?website:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetBucketWebsite
      tags: [Websites]
      summary: GetBucketWebsite
      x-iam-action: s3:GetBucketWebsite
      description: Return the bucket's website configuration.
      responses:
        '200':
          description: The configuration.
          content: {application/xml: {schema: {$ref: '#/components/schemas/WebsiteConfiguration'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NoSuchWebsiteConfiguration]
    put:
      operationId: PutBucketWebsite
      tags: [Websites]
      summary: PutBucketWebsite
      x-iam-action: s3:PutBucketWebsite
      description: Serve the bucket as a website, at the addresses of server.website_domain and server.website_bind.
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/WebsiteConfiguration'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidArgument, InvalidDigest, InvalidRequest, MalformedXML, MaxMessageLengthExceeded, NoSuchBucket, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteBucketWebsite
      tags: [Websites]
      summary: DeleteBucketWebsite
      x-iam-action: s3:DeleteBucketWebsite
      description: Delete the configuration. Succeeds even if there is none.
      responses:
        '204': {$ref: '#/components/responses/NoContent'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket]

  /{bucket}/{key}?annotation:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetObjectAnnotation
      tags: [Annotations]
      summary: GetObjectAnnotation
      x-iam-action: s3:GetObjectAnnotation
      description: Return the text of one annotation. Without a name, list all annotations (ListObjectAnnotations).
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/AnnotationName'}
        - {$ref: '#/components/parameters/AnnotationPrefix'}
        - {$ref: '#/components/parameters/ContinuationToken'}
        - {$ref: '#/components/parameters/MaxAnnotationResults'}
        - {$ref: '#/components/parameters/ChecksumMode'}
      responses:
        '200':
          description: The annotation, or the list.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            Last-Modified: {$ref: '#/components/headers/LastModified'}
            x-amz-object-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
          content:
            application/xml: {schema: {$ref: '#/components/schemas/ListObjectAnnotationsOutput'}}
            text/plain: {schema: {type: string}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AnnotationNameTooLong, InvalidAnnotationName, InvalidPrefix, MethodNotAllowed, NoSuchAnnotation, NoSuchBucket, NoSuchKey,
        NoSuchVersion]
    put:
      operationId: PutObjectAnnotation
      tags: [Annotations]
      summary: PutObjectAnnotation
      x-iam-action: s3:PutObjectAnnotation
      description: Attach a named text to a version, or replace that text. The object itself does not change.
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/AnnotationName'}
        - {$ref: '#/components/parameters/ObjectIfMatch'}
      requestBody:
        required: true
        content: {text/plain: {schema: {type: string, minLength: 1, maxLength: 1048576}}}
      responses:
        '200':
          description: The annotation was stored.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
            x-amz-object-version-id: {$ref: '#/components/headers/VersionId'}
            x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
            x-amz-checksum-*: {$ref: '#/components/headers/Checksum'}
          content: {application/xml: {schema: {$ref: '#/components/schemas/PutObjectAnnotationOutput'}}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        '415': {$ref: '#/components/responses/BadRequest'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AnnotationLimitExceeded, AnnotationNameTooLong, BadDigest, EntityTooLarge, EntityTooSmall, IncompleteBody, InvalidAnnotationName,
        InvalidDigest, MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion, PreconditionFailed, UnsupportedMediaType, XAmzContentSHA256Mismatch]
    delete:
      operationId: DeleteObjectAnnotation
      tags: [Annotations]
      summary: DeleteObjectAnnotation
      x-iam-action: s3:DeleteObjectAnnotation
      description: Delete an annotation. Succeeds even if it does not exist.
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/AnnotationName'}
        - {$ref: '#/components/parameters/ObjectIfMatch'}
        - {$ref: '#/components/parameters/BypassGovernanceRetention'}
      responses:
        '204':
          description: The annotation no longer exists.
          headers:
            x-amz-object-version-id: {$ref: '#/components/headers/VersionId'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AccessDenied, AnnotationNameTooLong, InvalidAnnotationName, MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion,
        PreconditionFailed]

  /{bucket}/{key}?encryption:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    put:
      operationId: UpdateObjectEncryption
      tags: [Not configured]
      summary: UpdateObjectEncryption
      x-iam-action: s3:UpdateObjectEncryption
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      parameters: [{$ref: '#/components/parameters/VersionIdQuery'}]
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]

  /{bucket}/{key}?legal-hold:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetObjectLegalHold
      tags: [Object lock]
      summary: GetObjectLegalHold
      x-iam-action: s3:GetObjectLegalHold
      description: Return the version's legal hold.
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
      responses:
        '200':
          description: The requested setting.
          content: {application/xml: {schema: {$ref: '#/components/schemas/LegalHold'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchObjectLockConfiguration, NoSuchVersion]
    put:
      operationId: PutObjectLegalHold
      tags: [Object lock]
      summary: PutObjectLegalHold
      x-iam-action: s3:PutObjectLegalHold
      description: Turn the legal hold on or off. The version cannot be deleted while the hold is on.
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/LegalHold'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, ConditionalRequestConflict, IncompleteBody, InvalidDigest, MalformedXML, MaxMessageLengthExceeded,
        MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion, XAmzContentSHA256Mismatch]

  /{bucket}/{key}?renameObject:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    put:
      operationId: RenameObject
      tags: [Objects]
      summary: RenameObject
      x-iam-action: s3:PutObject
      description: >-
        Rename an object of the same bucket to this key, atomically and without copying its bytes. Also requires
        GetObject and DeleteObject on the source.
      security: [{signature: []}, {presigned: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/RenameSource'}
        - {$ref: '#/components/parameters/RenameSourceConditions'}
        - {$ref: '#/components/parameters/ClientToken'}
        - {$ref: '#/components/parameters/WriteIfMatch'}
        - {$ref: '#/components/parameters/WriteIfNoneMatch'}
      responses:
        '200':
          description: Renamed.
          headers:
            x-amz-version-id: {$ref: '#/components/headers/VersionId'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/Conflict'}
        '412': {$ref: '#/components/responses/PreconditionFailed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [ConditionalRequestConflict, IdempotencyParameterMismatch, KeyTooLongError, NoSuchBucket, NoSuchKey, PreconditionFailed]

  /{bucket}/{key}?restore:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    post:
      operationId: RestoreObject
      tags: [Lifecycle]
      summary: RestoreObject
      x-iam-action: s3:RestoreObject
      description: Restore an object from its storage class's backend to its bucket's backend, for a number of days.
      parameters: [{$ref: '#/components/parameters/VersionIdQuery'}]
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/RestoreRequest'}}}
      responses:
        '200': {description: "The object is already restored, and stays restored for the given number of days."}
        '202': {description: The object is being restored.}
        '400': {$ref: '#/components/responses/BadRequest'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, IncompleteBody, InvalidDigest, InvalidObjectState, MalformedXML, MaxMessageLengthExceeded, MethodNotAllowed,
        NoSuchBucket, NoSuchKey, NoSuchVersion, NotImplemented, RestoreAlreadyInProgress, XAmzContentSHA256Mismatch]

  /{bucket}/{key}?retention:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetObjectRetention
      tags: [Object lock]
      summary: GetObjectRetention
      x-iam-action: s3:GetObjectRetention
      description: Return the version's retention.
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
      responses:
        '200':
          description: The requested setting.
          content: {application/xml: {schema: {$ref: '#/components/schemas/Retention'}}}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchObjectLockConfiguration, NoSuchVersion]
    put:
      operationId: PutObjectRetention
      tags: [Object lock]
      summary: PutObjectRetention
      x-iam-action: s3:PutObjectRetention
      description: Retain the version until a date. An empty document removes the retention, if that is permitted.
      parameters:
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/BypassGovernanceRetention'}
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/Retention'}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '409': {$ref: '#/components/responses/Conflict'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [BadDigest, ConditionalRequestConflict, IncompleteBody, InvalidDigest, MalformedXML, MaxMessageLengthExceeded,
        MethodNotAllowed, NoSuchBucket, NoSuchKey, NoSuchVersion, NotImplemented, XAmzContentSHA256Mismatch]

  /{bucket}/{key}?select:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    post:
      operationId: SelectObjectContent
      tags: [Objects]
      summary: SelectObjectContent
      x-iam-action: s3:GetObject
      x-iam-version-action: s3:GetObjectVersion
      description: Run an SQL query on a CSV, JSON or Parquet object. See specs/select.md.
      parameters:
        - {$ref: '#/components/parameters/SelectType'}
        - {$ref: '#/components/parameters/VersionIdQuery'}
        - {$ref: '#/components/parameters/CustomerAlgorithm'}
        - {$ref: '#/components/parameters/CustomerKey'}
        - {$ref: '#/components/parameters/CustomerKeyMd5'}
      requestBody:
        required: true
        content: {application/xml: {schema: {$ref: '#/components/schemas/SelectObjectContentRequest'}}}
      responses:
        '200':
          description: An event stream, which ends with an End event or with an error.
          content: {application/octet-stream: {schema: {type: string, format: binary}}}
        '400': {$ref: '#/components/responses/BadRequest'}
        '404': {$ref: '#/components/responses/NotFound'}
        '405': {$ref: '#/components/responses/MethodNotAllowed'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [AmbiguousFieldName, BadDigest, CSVParsingError, CastFailed, EvaluatorInvalidArguments,
        EvaluatorInvalidTimestampFormatPattern, ExpressionTooLong, IncompleteBody, IntegerOverflow, InvalidColumnIndex,
        InvalidCompressionFormat, InvalidDataType, InvalidDigest, InvalidExpressionType, InvalidFileHeaderInfo, InvalidJsonType,
        InvalidKeyPath, InvalidQuoteFields, InvalidRequestParameter, InvalidTextEncoding, JSONParsingError, MalformedXML,
        MaxMessageLengthExceeded, MethodNotAllowed, MissingHeaderName, MissingRequiredParameter, NoSuchBucket, NoSuchKey,
        NoSuchVersion, NotImplemented, ObjectSerializationConflict, OverMaxColumn, OverMaxParquetBlockSize, OverMaxRecordSize,
        ParquetParsingError, ParseUnexpectedToken, QueryLimitExceeded, TruncatedInput, UnsupportedFunction,
        UnsupportedScanRangeInput, UnsupportedSqlStructure, XAmzContentSHA256Mismatch]

  /{bucket}/{key}?torrent:
    parameters:
      - {$ref: '#/components/parameters/Bucket'}
      - {$ref: '#/components/parameters/Key'}
      - {$ref: '#/components/parameters/ExpectedBucketOwner'}
    get:
      operationId: GetObjectTorrent
      tags: [Not configured]
      summary: GetObjectTorrent
      x-iam-action: s3:GetObjectTorrent
      security: [{signature: []}, {presigned: []}, {}]
      x-status: unconfigured
      description: Not supported. Returns NotImplemented after authorisation, without reading the body.
      responses:
        '404': {$ref: '#/components/responses/NotFound'}
        '501': {$ref: '#/components/responses/NotImplemented'}
        default: {$ref: '#/components/responses/Error'}
      x-errors: [NoSuchBucket, NotImplemented]

components:

  securitySchemes:
    signature:
      type: apiKey
      in: header
      name: Authorization
      description: 'AWS Signature Version 4: AWS4-HMAC-SHA256 Credential=…/YYYYMMDD/region/s3/aws4_request, SignedHeaders=…,
        Signature=…. Every x-amz-* header must be signed.'
    presigned:
      type: apiKey
      in: query
      name: X-Amz-Signature
      description: >-
        AWS Signature Version 4 in the query: X-Amz-Algorithm, X-Amz-Credential, X-Amz-Date, X-Amz-Expires (1 to 604,800
        s), X-Amz-SignedHeaders and X-Amz-Signature.

  parameters:
    Suffix: {name: suffix, in: query, description: Only keys that end with this text., schema: {type: string}}
    Ping:
      name: ping
      in: query
      description: The seconds between keep-alives. A value above 30 counts as 30.
      schema: {type: integer, minimum: 1, default: 10}
    Bucket:
      name: bucket
      in: path
      required: true
      description: >-
        The bucket name: 3 to 63 characters from a-z, 0-9, "." and "-". It is validated when the bucket is created.
      schema: {type: string}
    Key:
      name: key
      in: path
      required: true
      description: >-
        The object key: everything after the slash that follows the bucket name, including further slashes. It has 1 to
        1,024 bytes of UTF-8 and is percent-encoded. Keys are opaque, and are never normalised as paths.
      schema: {type: string, minLength: 1}
    VersionIdQuery:
      name: versionId
      in: query
      description: The version id. "null" is the version from before versioning was enabled.
      schema: {type: string}
    PartNumberQuery:
      name: partNumber
      in: query
      description: The part to read, by the number with which it was uploaded. Cannot be combined with Range.
      schema: {type: integer, minimum: 1, maximum: 10000}
    RequiredPartNumber:
      name: partNumber
      in: query
      required: true
      description: The number of the part.
      schema: {type: integer, minimum: 1, maximum: 10000}
    UploadId:
      name: uploadId
      in: query
      required: true
      description: The upload id that CreateMultipartUpload returned.
      schema: {type: string}
    Prefix:
      name: prefix
      in: query
      description: Return only names that begin with this prefix.
      schema: {type: string}
    Delimiter:
      name: delimiter
      in: query
      description: Keys that contain this string after the prefix are rolled up into a common prefix.
      schema: {type: string}
    OptionalAttributes:
      name: x-amz-optional-object-attributes
      in: header
      description: With RestoreStatus, the listing shows which objects have been restored, and until when.
      schema: {type: string, enum: [RestoreStatus]}
    EncodingType:
      name: encoding-type
      in: query
      description: Percent-encode the names in the response. Tokens and ids are not encoded.
      schema: {type: string, enum: [url]}
    MaxKeys:
      name: max-keys
      in: query
      description: The maximum number of keys, delete markers and common prefixes to return. It is capped at 1,000.
      schema: {type: integer, minimum: 0, maximum: 2147483647, default: 1000}
    MaxUploads:
      name: max-uploads
      in: query
      description: The maximum number of uploads and common prefixes to return. It is capped at 1,000.
      schema: {type: integer, minimum: 0, maximum: 2147483647, default: 1000}
    MaxParts:
      name: max-parts
      in: query
      description: The maximum number of parts to return. It is capped at 1,000.
      schema: {type: integer, minimum: 0, maximum: 2147483647, default: 1000}
    MaxBuckets:
      name: max-buckets
      in: query
      description: The maximum number of buckets to return.
      schema: {type: integer, minimum: 1, maximum: 10000, default: 10000}
    Marker:
      name: marker
      in: query
      description: Return only keys after this one.
      schema: {type: string}
    KeyMarker:
      name: key-marker
      in: query
      description: >-
        Return only keys after this one. With a version or upload id marker, also return this key's remaining entries.
      schema: {type: string}
    VersionIdMarker:
      name: version-id-marker
      in: query
      description: >-
        Continue after this version of key-marker. Without key-marker, the request is rejected with InvalidArgument.
      schema: {type: string}
    UploadIdMarker:
      name: upload-id-marker
      in: query
      description: Continue after this upload of key-marker. Ignored without key-marker.
      schema: {type: string}
    PartNumberMarker:
      name: part-number-marker
      in: query
      description: Return only parts with a higher number.
      schema: {type: integer, minimum: 0, default: 0}
    ListType:
      name: list-type
      in: query
      required: true
      description: Selects this operation.
      schema: {type: string, enum: ['2']}
    ContinuationToken:
      name: continuation-token
      in: query
      description: The opaque token from the previous page. It takes precedence over start-after.
      schema: {type: string}
    StartAfter:
      name: start-after
      in: query
      description: Return only keys after this one.
      schema: {type: string}
    ListMetadata:
      name: metadata
      in: query
      description: >-
        MinIO's extension. Set to "true" to add the elements UserMetadata and UserTags to each object, if the caller
        may read them. A page then has at most 250 entries.
      schema: {type: string, enum: ['true', 'false'], default: 'false'}
    FetchOwner:
      name: fetch-owner
      in: query
      description: Set to "true" to include each object's owner.
      schema: {type: string, enum: ['true', 'false'], default: 'false'}
    BucketRegion:
      name: bucket-region
      in: query
      description: Return only buckets in this region.
      schema: {type: string}
    ConfigurationId:
      name: id
      in: query
      description: The id of the configuration.
      schema: {type: string}
    SelectType:
      name: select-type
      in: query
      description: AWS supports only the value 2.
      schema: {type: string}
    NextToken:
      name: continuation-token
      in: query
      description: The header x-bleepstore-next-token of the previous page.
      schema: {type: string}
    ArchiveKind:
      name: bleepstore-archive
      in: query
      required: true
      description: The archive format. Training samples are read fastest from a tar.
      schema: {type: string, enum: [tar, zip]}
    Unreadable:
      name: unreadable
      in: query
      description: How to handle objects that do not exist or that the caller may not read.
      schema: {type: string, enum: [fail, skip], default: fail}
    RenameSource:
      name: x-amz-rename-source
      in: header
      required: true
      description: The object's current key, URL-encoded.
      schema: {type: string}
    RenameSourceConditions:
      name: x-amz-rename-source-if-*
      in: header
      description: >-
        Conditions on the source object, like if-match, if-none-match, if-modified-since and if-unmodified-since.
      schema: {type: string}
    ClientToken:
      name: x-amz-client-token
      in: header
      description: An idempotency token. A request that is repeated with the same token takes effect only once.
      schema: {type: string, maxLength: 64}
    ObjectIfMatch:
      name: x-amz-object-if-match
      in: header
      description: The object must have this ETag.
      schema: {type: string}
    AnnotationName:
      name: annotationName
      in: query
      description: The name of the annotation.
      schema: {type: string}
    AnnotationPrefix:
      name: annotation-prefix
      in: query
      description: Return only annotations whose names begin with this prefix.
      schema: {type: string}
    MaxAnnotationResults:
      name: max-annotation-results
      in: query
      description: The maximum number of annotations to return.
      schema: {type: integer}
    ResponseCacheControl:
      name: response-cache-control
      in: query
      description: Overrides the stored Cache-Control in the response. Signed requests only.
      schema: {type: string}
    ResponseContentDisposition:
      name: response-content-disposition
      in: query
      description: Overrides the stored Content-Disposition in the response. Signed requests only.
      schema: {type: string}
    ResponseContentEncoding:
      name: response-content-encoding
      in: query
      description: Overrides the stored Content-Encoding in the response. Signed requests only.
      schema: {type: string}
    ResponseContentLanguage:
      name: response-content-language
      in: query
      description: Overrides the stored Content-Language in the response. Signed requests only.
      schema: {type: string}
    ResponseContentType:
      name: response-content-type
      in: query
      description: Overrides the stored Content-Type in the response. Signed requests only.
      schema: {type: string}
    ResponseExpires:
      name: response-expires
      in: query
      description: Overrides the stored Expires in the response. Signed requests only.
      schema: {type: string}
    ExpectedBucketOwner:
      name: x-amz-expected-bucket-owner
      in: header
      description: The canonical id of the bucket owner, or the account id that STS reports. Any other value gets 403.
      schema: {type: string}
    SourceExpectedBucketOwner:
      name: x-amz-source-expected-bucket-owner
      in: header
      description: Like x-amz-expected-bucket-owner, but for the source bucket.
      schema: {type: string}
    CannedAcl:
      name: x-amz-acl
      in: header
      description: A canned ACL. Cannot be combined with x-amz-grant-*.
      schema:
        type: string
        enum: [private, public-read, public-read-write, authenticated-read, aws-exec-read, log-delivery-write, bucket-owner-read,
          bucket-owner-full-control]
    GrantHeaders:
      name: x-amz-grant-*
      in: header
      description: >-
        The suffix is full-control, read, read-acp, write or write-acp. The value is a comma-separated list of grantees,
        each as id="…" or uri="…". emailAddress="…" is rejected.
      schema: {type: string}
    ObjectOwnership:
      name: x-amz-object-ownership
      in: header
      description: Who owns the objects.
      schema: {$ref: '#/components/schemas/ObjectOwnershipName'}
    BucketObjectLockEnabled:
      name: x-amz-bucket-object-lock-enabled
      in: header
      description: Set to "true" to enable object lock and versioning on the bucket.
      schema: {type: string}
    BucketNamespace:
      name: x-amz-bucket-namespace
      in: header
      description: Any value other than "global" is rejected with NotImplemented.
      schema: {type: string}
    CacheControl:
      name: Cache-Control
      in: header
      description: Stored with the object and returned on reads.
      schema: {type: string}
    ContentDisposition:
      name: Content-Disposition
      in: header
      description: Stored with the object and returned on reads.
      schema: {type: string}
    ContentEncoding:
      name: Content-Encoding
      in: header
      description: Stored with the object and returned on reads, without the token aws-chunked.
      schema: {type: string}
    ContentLanguage:
      name: Content-Language
      in: header
      description: Stored with the object and returned on reads.
      schema: {type: string}
    Expires:
      name: Expires
      in: header
      description: Stored with the object and returned unchanged, even if it is not a valid date.
      schema: {type: string}
    UserMetadata:
      name: x-amz-meta-*
      in: header
      description: User metadata, which is returned unchanged. Names and values may total at most 2,048 bytes.
      schema: {type: string}
    StorageClass:
      name: x-amz-storage-class
      in: header
      description: The object's storage class. It is only a label unless the class has its own backend.
      schema: {$ref: '#/components/schemas/StorageClassName'}
    WebsiteRedirect:
      name: x-amz-website-redirect-location
      in: header
      description: Stored with the object and returned on reads. Must begin with "/", "http://" or "https://".
      schema: {type: string}
    Tagging:
      name: x-amz-tagging
      in: header
      description: "At most 10 tags, encoded like a URL query: a=b&c=d."
      schema: {type: string}
    ObjectLockMode:
      name: x-amz-object-lock-mode
      in: header
      description: The version's retention mode. Send it together with the retain-until date.
      schema: {type: string, enum: [GOVERNANCE, COMPLIANCE]}
    ObjectLockUntil:
      name: x-amz-object-lock-retain-until-date
      in: header
      description: A date in the future.
      schema: {type: string, format: date-time}
    ObjectLockLegalHold:
      name: x-amz-object-lock-legal-hold
      in: header
      schema: {type: string, enum: ['ON', 'OFF']}
    SmallObjects:
      name: x-amz-transition-default-minimum-object-size
      in: header
      description: Whether transitions without a size filter also archive objects smaller than 128 KiB.
      schema: {type: string, enum: [all_storage_classes_128K, varies_by_storage_class], default: all_storage_classes_128K}
    ServerSideEncryption:
      name: x-amz-server-side-encryption
      in: header
      description: >-
        How the object is encrypted. A server without master keys returns NotImplemented, except that it accepts AES256
        if storage.encrypted_at_rest is set.
      schema: {type: string, enum: [AES256, 'aws:kms']}
    KmsKeyId:
      name: x-amz-server-side-encryption-aws-kms-key-id
      in: header
      description: The master key for aws:kms.
      schema: {type: string}
    KmsContext:
      name: x-amz-server-side-encryption-context
      in: header
      description: The encryption context for the key management service, as a base64-encoded JSON object.
      schema: {type: string}
    CustomerAlgorithm:
      name: x-amz-server-side-encryption-customer-algorithm
      in: header
      description: The algorithm for encryption with a customer-provided key (SSE-C), which only the customer keeps.
      schema: {type: string, enum: [AES256]}
    CustomerKey:
      name: x-amz-server-side-encryption-customer-key
      in: header
      description: The customer-provided key, 32 bytes in base64. Accepted only over TLS or from the local machine.
      schema: {type: string}
    CustomerKeyMd5:
      name: x-amz-server-side-encryption-customer-key-MD5
      in: header
      schema: {type: string}
    SourceCustomerKey:
      name: x-amz-copy-source-server-side-encryption-customer-*
      in: header
      description: The customer-provided key of the copy source. The suffix is algorithm, key or key-MD5.
      schema: {type: string}
    IfMatch:
      name: If-Match
      in: header
      description: A list of ETags, or *. Returns 412 unless the object's ETag matches.
      schema: {type: string}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: A list of ETags, or *. Returns 304 if the object's ETag matches.
      schema: {type: string}
    IfModifiedSince:
      name: If-Modified-Since
      in: header
      description: Returns 304 unless the object was modified after this time. If-None-Match takes precedence.
      schema: {type: string}
    IfUnmodifiedSince:
      name: If-Unmodified-Since
      in: header
      description: Returns 412 if the object was modified after this time. If-Match takes precedence.
      schema: {type: string}
    Range:
      name: Range
      in: header
      description: "A single range: bytes=a-b, bytes=a- or bytes=-n. Other forms are ignored."
      schema: {type: string}
    ChecksumMode:
      name: x-amz-checksum-mode
      in: header
      description: Set to ENABLED to get the checksum. With Range, it is returned only if the range is exactly one part.
      schema: {type: string}
    WriteIfMatch:
      name: If-Match
      in: header
      description: >-
        Write only if an object with one of these ETags exists, or any object with *. Checked atomically with the write.
      schema: {type: string}
    WriteIfNoneMatch:
      name: If-None-Match
      in: header
      description: >-
        With *, write only if no object exists. With ETags, write only over an object that has none of them. Checked
        atomically with the write.
      schema: {type: string}
    WriteIfUnmodifiedSince:
      name: If-Unmodified-Since
      in: header
      description: >-
        Write only if the object has not been written after this time. If-Match takes precedence. Checked atomically
        with the write.
      schema: {type: string}
    WriteOffset:
      name: x-amz-write-offset-bytes
      in: header
      description: >-
        Append the body to the object, whose size must be exactly this number of bytes. 0 can also create a new object.
      schema: {type: integer}
    Unpack:
      name: x-amz-meta-snowball-auto-extract
      in: header
      description: If true, the body is a tar file, and each file in it becomes an object.
      schema: {type: string}
    AnnotationDirective:
      name: x-amz-object-annotation-directive
      in: header
      description: Whether the copy gets the annotations of its source.
      schema: {type: string, enum: [COPY, EXCLUDE], default: COPY}
    DeleteIfMatch:
      name: If-Match
      in: header
      description: >-
        Delete only an object with one of these ETags, or any object with *. With versionId, the condition applies to
        that version.
      schema: {type: string}
    IfMatchSize:
      name: x-amz-if-match-size
      in: header
      description: Delete only an object of this size in bytes.
      schema: {type: integer}
    IfMatchLastModified:
      name: x-amz-if-match-last-modified-time
      in: header
      description: Delete only an object whose modification time is this time, to the second.
      schema: {type: string}
    BypassGovernanceRetention:
      name: x-amz-bypass-governance-retention
      in: header
      description: >-
        Set to "true" to delete or change a version that governance mode protects. Requires
        s3:BypassGovernanceRetention.
      schema: {type: string}
    ContentMd5:
      name: Content-MD5
      in: header
      description: Base64 of the body's MD5.
      schema: {type: string}
    ContentSha256:
      name: x-amz-content-sha256
      in: header
      description: >-
        The body's SHA-256 in hexadecimal, UNSIGNED-PAYLOAD, or a STREAMING-… value. Required with an Authorization
        header.
      schema: {type: string}
    Checksum:
      name: x-amz-checksum-*
      in: header
      description: >-
        The body's checksum in base64, with one algorithm as the suffix: crc32, crc32c, crc64nvme, sha1, sha256, sha512,
        md5, xxhash64, xxhash3 or xxhash128. The pattern also covers x-amz-checksum-type and x-amz-checksum-algorithm.
      schema: {type: string}
    ObjectChecksum:
      name: x-amz-checksum-*
      in: header
      description: The checksum that the whole object must have.
      schema: {type: string}
    SdkChecksumAlgorithm:
      name: x-amz-sdk-checksum-algorithm
      in: header
      description: The algorithm of the checksum that is sent in a header or trailer.
      schema: {$ref: '#/components/schemas/ChecksumAlgorithmName'}
    Trailer:
      name: x-amz-trailer
      in: header
      description: The checksum header that follows an aws-chunked body.
      schema: {type: string}
    DecodedContentLength:
      name: x-amz-decoded-content-length
      in: header
      description: The length of an aws-chunked body in bytes, without its framing.
      schema: {type: integer}
    ChecksumAlgorithm:
      name: x-amz-checksum-algorithm
      in: header
      description: The algorithm of the object's checksum.
      schema: {$ref: '#/components/schemas/ChecksumAlgorithmName'}
    ChecksumType:
      name: x-amz-checksum-type
      in: header
      description: The type of the object's checksum.
      schema: {$ref: '#/components/schemas/ChecksumTypeName'}
    MpObjectSize:
      name: x-amz-mp-object-size
      in: header
      description: The expected total size of the parts, in bytes.
      schema: {type: integer}
    CopySource:
      name: x-amz-copy-source
      in: header
      required: true
      description: The source as bucket/key, percent-encoded. Append ?versionId=… to copy a version.
      schema: {type: string}
    CopySourceRange:
      name: x-amz-copy-source-range
      in: header
      description: The range of the source to copy, as bytes=first-last.
      schema: {type: string}
    CopySourceIfMatch:
      name: x-amz-copy-source-if-match
      in: header
      description: Returns 412 unless the source's ETag is one of these.
      schema: {type: string}
    CopySourceIfNoneMatch:
      name: x-amz-copy-source-if-none-match
      in: header
      description: Returns 412 if the source's ETag is one of these.
      schema: {type: string}
    CopySourceIfModifiedSince:
      name: x-amz-copy-source-if-modified-since
      in: header
      description: Returns 412 unless the source was modified after this time.
      schema: {type: string}
    CopySourceIfUnmodifiedSince:
      name: x-amz-copy-source-if-unmodified-since
      in: header
      description: Returns 412 if the source was modified after this time.
      schema: {type: string}
    MetadataDirective:
      name: x-amz-metadata-directive
      in: header
      description: COPY the source's headers and metadata, or REPLACE them with those of this request.
      schema: {type: string, enum: [COPY, REPLACE], default: COPY}
    TaggingDirective:
      name: x-amz-tagging-directive
      in: header
      description: COPY the source's tags, or REPLACE them with those of this request.
      schema: {type: string, enum: [COPY, REPLACE], default: COPY}
    ObjectAttributes:
      name: x-amz-object-attributes
      in: header
      required: true
      description: ETag, Checksum, ObjectParts, StorageClass and ObjectSize, separated by commas.
      schema: {type: string}
    MaxPartsHeader:
      name: x-amz-max-parts
      in: header
      description: The maximum number of parts to return. It is capped at 1,000.
      schema: {type: integer, minimum: 0, maximum: 2147483647, default: 1000}
    PartNumberMarkerHeader:
      name: x-amz-part-number-marker
      in: header
      description: Return only parts with a higher number.
      schema: {type: integer, minimum: 0, default: 0}

  headers:
    NextToken:
      description: The continuation-token for the next page. The last page has none.
      schema: {type: string}
    ReplicationStatus:
      description: The version's status on the sending side, or REPLICA on the receiving side.
      schema: {type: string, enum: [PENDING, COMPLETED, FAILED, REPLICA]}
    EncryptionKey:
      description: >-
        aws-kms-key-id names the master key. bucket-key-enabled is true if the object has a bucket key. context,
        customer-algorithm and customer-key-MD5 echo the request.
      schema: {type: string}
    ObjectLock:
      description: The version's object lock settings. Returned only to callers who may read them.
      schema: {type: string}
    Expiration:
      description: When a lifecycle rule will delete the object, and which rule.
      schema: {type: string}
    Restore:
      description: >-
        Whether a restore is in progress, or when the restored copy expires: ongoing-request="false", expiry-date="…"
      schema: {type: string}
    AbortDate:
      description: When a lifecycle rule will abort the upload.
      schema: {type: string}
    AbortRuleId:
      description: The ID of the lifecycle rule that will abort the upload, percent-encoded.
      schema: {type: string}
    SmallObjects:
      description: Whether transitions without a size filter also archive objects smaller than 128 KiB.
      schema: {type: string}
    RequestId:
      description: Identifies this request in responses and logs. It has 16 hexadecimal digits.
      schema: {type: string}
    HostId: {description: Identifies the server., schema: {type: string}}
    Location: {description: The bucket's path., schema: {type: string}}
    ETag:
      description: In double quotes, the hexadecimal MD5, or "…-N" for an object with N parts.
      schema: {type: string}
    LastModified: {description: An HTTP date., schema: {type: string}}
    AcceptRanges: {description: bytes, schema: {type: string}}
    ContentType: {description: "The stored content type, or application/xml for XML responses.", schema: {type: string}}
    ContentLength:
      description: The length of the body. For HEAD, the length that GET would return.
      schema: {type: integer}
    ContentRange:
      description: bytes first-last/size, or bytes */size in a 416 response.
      schema: {type: string}
    Stored: {description: The value stored with the object., schema: {type: string}}
    UserMetadata: {description: "The stored user metadata, with names in lower case.", schema: {type: string}}
    VersionId:
      description: >-
        The version that was read, written or deleted. Omitted for unversioned buckets, and for writes while versioning
        is suspended.
      schema: {type: string}
    DeleteMarker:
      description: true if the request found, added or removed a delete marker.
      schema: {type: string}
    StorageClass:
      description: The object's storage class. Omitted for STANDARD.
      schema: {$ref: '#/components/schemas/StorageClassName'}
    AppendedSize: {description: The size of the whole object after an append., schema: {type: integer}}
    Unpacked: {description: "The counts objects-stored and files-left-out, after an archive was unpacked.", schema: {type: integer}}
    WebsiteRedirect: {description: The value stored with the object., schema: {type: string}}
    TaggingCount: {description: The number of tags. Omitted if there are none., schema: {type: integer}}
    PartsCount:
      description: The number of parts in the object. Returned if the request has partNumber.
      schema: {type: integer}
    Checksum:
      description: >-
        The checksum in base64, followed by -N if it is composite. Writes echo it. Reads return it with
        x-amz-checksum-mode: ENABLED. With partNumber, or with a range that is exactly one part, it is the part's
        checksum. Other ranges have none.
      schema: {type: string}
    ChecksumType:
      description: The type of the checksum.
      schema: {$ref: '#/components/schemas/ChecksumTypeName'}
    ChecksumAlgorithm:
      description: The upload's checksum algorithm, if one was chosen.
      schema: {$ref: '#/components/schemas/ChecksumAlgorithmName'}
    BucketRegion:
      description: The region to sign requests for. Error responses include it too if the bucket exists.
      schema: {type: string}
    CopySourceVersionId:
      description: The version that was copied, if the source bucket is or was versioned.
      schema: {type: string}
    ServerSideEncryption:
      description: AES256 if storage.encrypted_at_rest is set.
      schema: {type: string}
    Allow: {description: The methods that the resource supports., schema: {type: string}}

  responses:
    Events:
      description: One line of JSON for each event or keep-alive, until the client disconnects.
      headers: {Cache-Control: {schema: {type: string}}, X-Accel-Buffering: {schema: {type: string}}}
      content: {text/event-stream: {schema: {type: string}}}
    Done:
      description: Success, with no content.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
    NoContent:
      description: Success, with no content.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
    NotModified:
      description: The client's copy is current. The response has the headers of a 200, but no body.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        Last-Modified: {$ref: '#/components/headers/LastModified'}
        ETag: {$ref: '#/components/headers/ETag'}
        Accept-Ranges: {$ref: '#/components/headers/AcceptRanges'}
        Content-Type: {$ref: '#/components/headers/ContentType'}
        Cache-Control: {$ref: '#/components/headers/Stored'}
        Content-Disposition: {$ref: '#/components/headers/Stored'}
        Content-Encoding: {$ref: '#/components/headers/Stored'}
        Content-Language: {$ref: '#/components/headers/Stored'}
        Expires: {$ref: '#/components/headers/Stored'}
        x-amz-server-side-encryption: {$ref: '#/components/headers/ServerSideEncryption'}
        x-amz-server-side-encryption-*: {$ref: '#/components/headers/EncryptionKey'}
        x-amz-expiration: {$ref: '#/components/headers/Expiration'}
        x-amz-restore: {$ref: '#/components/headers/Restore'}
        x-amz-replication-status: {$ref: '#/components/headers/ReplicationStatus'}
        x-amz-object-lock-mode: {$ref: '#/components/headers/ObjectLock'}
        x-amz-object-lock-retain-until-date: {$ref: '#/components/headers/ObjectLock'}
        x-amz-object-lock-legal-hold: {$ref: '#/components/headers/ObjectLock'}
        x-amz-meta-*: {$ref: '#/components/headers/UserMetadata'}
        x-amz-version-id: {$ref: '#/components/headers/VersionId'}
        x-amz-storage-class: {$ref: '#/components/headers/StorageClass'}
        x-amz-website-redirect-location: {$ref: '#/components/headers/WebsiteRedirect'}
        x-amz-tagging-count: {$ref: '#/components/headers/TaggingCount'}
    Archive:
      description: The archive. It ends early if an object cannot be read.
      headers:
        Content-Disposition: {$ref: '#/components/headers/Stored'}
      content:
        application/x-tar: {schema: {type: string, format: binary}}
        application/zip: {schema: {type: string, format: binary}}
    BadRequest:
      description: The request is invalid.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    Forbidden:
      description: The request was denied, for example because a lock protects the version.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    NotFound:
      description: The resource does not exist, and the caller is allowed to know that.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
        x-amz-delete-marker: {$ref: '#/components/headers/DeleteMarker'}
        x-amz-version-id: {$ref: '#/components/headers/VersionId'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    MethodNotAllowed:
      description: The resource does not support this method. For example, a delete marker cannot be read.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
        x-amz-delete-marker: {$ref: '#/components/headers/DeleteMarker'}
        x-amz-version-id: {$ref: '#/components/headers/VersionId'}
        Last-Modified: {$ref: '#/components/headers/LastModified'}
        Allow: {$ref: '#/components/headers/Allow'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    Conflict:
      description: The request conflicts with the current state of the resource.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    LengthRequired:
      description: The body's length is not known.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    PreconditionFailed:
      description: A condition of the request is not met.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
        ETag: {$ref: '#/components/headers/ETag'}
        Last-Modified: {$ref: '#/components/headers/LastModified'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    RangeNotSatisfiable:
      description: The requested range or part does not exist.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
        Content-Range: {$ref: '#/components/headers/ContentRange'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    NotImplemented:
      description: This server does not support the request. Nothing was changed.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}
    Error:
      description: Any other error.
      headers:
        x-amz-request-id: {$ref: '#/components/headers/RequestId'}
        x-amz-id-2: {$ref: '#/components/headers/HostId'}
        x-amz-bucket-region: {$ref: '#/components/headers/BucketRegion'}
      content: {application/xml: {schema: {$ref: '#/components/schemas/Error'}}}

  schemas:
    Error:
      description: >-
        The only root element without a namespace. Additional elements identify the subject of the error: BucketName,
        Key, ArgumentName, …
      type: object
      xml: {name: Error}
      required: [Code, Message, Resource, RequestId, HostId]
      properties:
        Code: {type: string}
        Message: {type: string}
        Resource: {type: string}
        RequestId: {type: string}
        HostId: {type: string}
      additionalProperties: {type: string}
    StorageClassName:
      type: string
      enum: [STANDARD, REDUCED_REDUNDANCY, STANDARD_IA, ONEZONE_IA, INTELLIGENT_TIERING, GLACIER, GLACIER_IR, DEEP_ARCHIVE]
    ChecksumAlgorithmName:
      type: string
      enum: [CRC32, CRC32C, CRC64NVME, SHA1, SHA256, SHA512, MD5, XXHASH64, XXHASH3, XXHASH128]
    ChecksumTypeName: {type: string, enum: [FULL_OBJECT, COMPOSITE]}
    ObjectOwnershipName:
      type: string
      enum: [BucketOwnerEnforced, BucketOwnerPreferred, ObjectWriter]
    Person:
      description: A canonical user id of 64 hexadecimal digits, and the user's name if there is one.
      type: object
      properties: {ID: {type: string}, DisplayName: {type: string}}
    CommonPrefix: {type: object, properties: {Prefix: {type: string}}}
    PartChecksum:
      description: One of these checksums.
      type: object
      properties:
        ChecksumCRC32: {type: string}
        ChecksumCRC32C: {type: string}
        ChecksumCRC64NVME: {type: string}
        ChecksumSHA1: {type: string}
        ChecksumSHA256: {type: string}
        ChecksumSHA512: {type: string}
        ChecksumMD5: {type: string}
        ChecksumXXHASH64: {type: string}
        ChecksumXXHASH3: {type: string}
        ChecksumXXHASH128: {type: string}
    ObjectChecksum:
      type: object
      allOf: [{$ref: '#/components/schemas/PartChecksum'}]
      properties: {ChecksumType: {$ref: '#/components/schemas/ChecksumTypeName'}}
    ListAllMyBucketsResult:
      type: object
      xml: {name: ListAllMyBucketsResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Owner: {$ref: '#/components/schemas/Person'}
        Buckets:
          type: array
          xml: {wrapped: true}
          items: {allOf: [{$ref: '#/components/schemas/Bucket'}], xml: {name: Bucket}}
        Prefix: {type: string}
        ContinuationToken: {type: string}
    Bucket:
      type: object
      properties:
        Name: {type: string}
        CreationDate: {type: string, format: date-time}
        BucketRegion: {type: string}
        BucketArn: {type: string}
    LocationConstraint:
      type: string
      xml: {name: LocationConstraint, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
    Object:
      type: object
      properties:
        Key: {type: string}
        LastModified: {type: string, format: date-time}
        ETag: {type: string}
        ChecksumAlgorithm: {$ref: '#/components/schemas/ChecksumAlgorithmName'}
        ChecksumType: {$ref: '#/components/schemas/ChecksumTypeName'}
        Size: {type: integer}
        StorageClass: {$ref: '#/components/schemas/StorageClassName'}
        Owner: {$ref: '#/components/schemas/Person'}
        RestoreStatus: {$ref: '#/components/schemas/RestoreStatus'}
    ListBucketResult:
      type: object
      xml: {name: ListBucketResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Name: {type: string}
        Prefix: {type: string}
        Marker: {type: string}
        NextMarker: {type: string}
        MaxKeys: {type: integer}
        Delimiter: {type: string}
        EncodingType: {type: string}
        IsTruncated: {type: boolean}
        Contents: {type: array, items: {$ref: '#/components/schemas/Object'}}
        CommonPrefixes: {type: array, items: {$ref: '#/components/schemas/CommonPrefix'}}
    ListBucketResultV2:
      type: object
      xml: {name: ListBucketResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Name: {type: string}
        Prefix: {type: string}
        ContinuationToken: {type: string}
        NextContinuationToken: {type: string}
        StartAfter: {type: string}
        KeyCount: {type: integer}
        MaxKeys: {type: integer}
        Delimiter: {type: string}
        EncodingType: {type: string}
        IsTruncated: {type: boolean}
        Contents: {type: array, items: {$ref: '#/components/schemas/Object'}}
        CommonPrefixes: {type: array, items: {$ref: '#/components/schemas/CommonPrefix'}}
    ListVersionsResult:
      type: object
      xml: {name: ListVersionsResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Name: {type: string}
        Prefix: {type: string}
        KeyMarker: {type: string}
        VersionIdMarker: {type: string}
        NextKeyMarker: {type: string}
        NextVersionIdMarker: {type: string}
        MaxKeys: {type: integer}
        Delimiter: {type: string}
        EncodingType: {type: string}
        IsTruncated: {type: boolean}
        Version: {type: array, items: {$ref: '#/components/schemas/ObjectVersion'}}
        DeleteMarker: {type: array, items: {$ref: '#/components/schemas/DeleteMarkerEntry'}}
        CommonPrefixes: {type: array, items: {$ref: '#/components/schemas/CommonPrefix'}}
    ObjectVersion:
      type: object
      allOf: [{$ref: '#/components/schemas/Object'}]
      properties: {VersionId: {type: string}, IsLatest: {type: boolean}}
    DeleteMarkerEntry:
      type: object
      properties:
        Key: {type: string}
        VersionId: {type: string}
        IsLatest: {type: boolean}
        LastModified: {type: string, format: date-time}
        Owner: {$ref: '#/components/schemas/Person'}
    ListMultipartUploadsResult:
      type: object
      xml: {name: ListMultipartUploadsResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Bucket: {type: string}
        KeyMarker: {type: string}
        UploadIdMarker: {type: string}
        NextKeyMarker: {type: string}
        NextUploadIdMarker: {type: string}
        Prefix: {type: string}
        MaxUploads: {type: integer}
        Delimiter: {type: string}
        EncodingType: {type: string}
        IsTruncated: {type: boolean}
        Upload: {type: array, items: {$ref: '#/components/schemas/MultipartUpload'}}
        CommonPrefixes: {type: array, items: {$ref: '#/components/schemas/CommonPrefix'}}
    MultipartUpload:
      type: object
      properties:
        Key: {type: string}
        UploadId: {type: string}
        Initiator: {$ref: '#/components/schemas/Person'}
        Owner: {$ref: '#/components/schemas/Person'}
        StorageClass: {$ref: '#/components/schemas/StorageClassName'}
        Initiated: {type: string, format: date-time}
        ChecksumAlgorithm: {$ref: '#/components/schemas/ChecksumAlgorithmName'}
        ChecksumType: {$ref: '#/components/schemas/ChecksumTypeName'}
    ListPartsResult:
      type: object
      xml: {name: ListPartsResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Bucket: {type: string}
        Key: {type: string}
        UploadId: {type: string}
        Initiator: {$ref: '#/components/schemas/Person'}
        Owner: {$ref: '#/components/schemas/Person'}
        StorageClass: {$ref: '#/components/schemas/StorageClassName'}
        PartNumberMarker: {type: integer}
        NextPartNumberMarker: {type: integer}
        MaxParts: {type: integer}
        EncodingType: {type: string}
        IsTruncated: {type: boolean}
        Part: {type: array, items: {$ref: '#/components/schemas/ListedPart'}}
        ChecksumAlgorithm: {$ref: '#/components/schemas/ChecksumAlgorithmName'}
        ChecksumType: {$ref: '#/components/schemas/ChecksumTypeName'}
    ListedPart:
      type: object
      allOf: [{$ref: '#/components/schemas/PartChecksum'}]
      properties:
        PartNumber: {type: integer}
        LastModified: {type: string, format: date-time}
        ETag: {type: string}
        Size: {type: integer}
    InitiateMultipartUploadResult:
      type: object
      xml: {name: InitiateMultipartUploadResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Bucket: {type: string}
        Key: {type: string}
        UploadId: {type: string}
    CompleteMultipartUploadResult:
      type: object
      xml: {name: CompleteMultipartUploadResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      allOf: [{$ref: '#/components/schemas/ObjectChecksum'}]
      properties:
        Location: {type: string}
        Bucket: {type: string}
        Key: {type: string}
        ETag: {type: string}
    CopyObjectResult:
      type: object
      xml: {name: CopyObjectResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      allOf: [{$ref: '#/components/schemas/ObjectChecksum'}]
      properties: {LastModified: {type: string, format: date-time}, ETag: {type: string}}
    CopyPartResult:
      type: object
      xml: {name: CopyPartResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      allOf: [{$ref: '#/components/schemas/PartChecksum'}]
      properties: {LastModified: {type: string, format: date-time}, ETag: {type: string}}
    DeleteResult:
      type: object
      xml: {name: DeleteResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Deleted: {type: array, items: {$ref: '#/components/schemas/DeletedObject'}}
        Error: {type: array, items: {$ref: '#/components/schemas/DeleteError'}}
    DeletedObject:
      type: object
      properties:
        Key: {type: string}
        VersionId: {type: string}
        DeleteMarker: {type: boolean}
        DeleteMarkerVersionId: {type: string}
    DeleteError:
      type: object
      properties:
        Key: {type: string}
        VersionId: {type: string}
        Code: {type: string}
        Message: {type: string}
    GetObjectAttributesResponse:
      type: object
      xml: {name: GetObjectAttributesResponse, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        ETag: {type: string, description: "The ETag. Unlike everywhere else, it has no quotes."}
        Checksum: {$ref: '#/components/schemas/ObjectChecksum'}
        ObjectParts: {$ref: '#/components/schemas/ObjectParts'}
        StorageClass: {$ref: '#/components/schemas/StorageClassName'}
        ObjectSize: {type: integer}
    ObjectParts:
      description: Present for multipart objects.
      type: object
      properties:
        PartsCount: {type: integer}
        PartNumberMarker: {type: integer}
        NextPartNumberMarker: {type: integer}
        MaxParts: {type: integer}
        IsTruncated: {type: boolean}
        Part: {type: array, items: {$ref: '#/components/schemas/ObjectPart'}}
    ObjectPart:
      type: object
      allOf: [{$ref: '#/components/schemas/PartChecksum'}]
      properties: {PartNumber: {type: integer}, Size: {type: integer}}
    AccessControlPolicy:
      type: object
      xml: {name: AccessControlPolicy, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Owner: {$ref: '#/components/schemas/Person'}
        AccessControlList:
          type: array
          xml: {wrapped: true}
          items: {allOf: [{$ref: '#/components/schemas/Grant'}], xml: {name: Grant}}
    Grant:
      type: object
      properties:
        Grantee: {$ref: '#/components/schemas/Grantee'}
        Permission: {type: string, enum: [FULL_CONTROL, READ, WRITE, READ_ACP, WRITE_ACP]}
    Grantee:
      description: The xsi:type attribute says whether the grantee has an ID or a URI.
      type: object
      properties:
        Type:
          type: string
          enum: [CanonicalUser, Group]
          xml:
            attribute: true
            name: type
            prefix: xsi
            namespace: http://www.w3.org/2001/XMLSchema-instance
        ID: {type: string}
        DisplayName: {type: string}
        URI: {type: string}
    Policy:
      type: object
      description: As in the IAM JSON policy elements reference.
      properties:
        Version: {type: string, enum: ['2008-10-17', '2012-10-17']}
        Id: {type: string}
        Statement: {type: array, items: {type: object}}
    PostForm:
      type: object
      required: [key, file]
      additionalProperties: {type: string}
      properties:
        key: {type: string}
        policy: {type: string}
        file: {type: string, format: binary}
    PostResponse:
      type: object
      xml: {name: PostResponse}
      properties:
        Location: {type: string}
        Bucket: {type: string}
        Key: {type: string}
        ETag: {type: string}
    PolicyStatus:
      type: object
      xml: {name: PolicyStatus, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        IsPublic: {type: boolean}
    Tagging:
      type: object
      xml: {name: Tagging, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        TagSet:
          type: array
          xml: {wrapped: true}
          items: {allOf: [{$ref: '#/components/schemas/Tag'}], xml: {name: Tag}}
    Tag:
      type: object
      properties:
        Key: {type: string, minLength: 1, maxLength: 128}
        Value: {type: string, maxLength: 256}
    VersioningConfiguration:
      type: object
      xml: {name: VersioningConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Status: {type: string, enum: [Enabled, Suspended]}
        MfaDelete: {type: string, enum: [Enabled, Disabled]}
    LifecycleConfiguration:
      type: object
      xml: {name: LifecycleConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Rule: {type: array, minItems: 1, maxItems: 1000, items: {$ref: '#/components/schemas/LifecycleRule'}}
    LifecycleRule:
      type: object
      description: >-
        A rule needs at least one action. Older documents have Prefix instead of Filter. A rule with neither applies to
        all objects.
      required: [Status]
      properties:
        ID: {type: string, maxLength: 255}
        Status: {type: string, enum: [Enabled, Disabled]}
        Filter: {$ref: '#/components/schemas/LifecycleFilter'}
        Prefix: {type: string}
        Expiration:
          type: object
          description: One of the three elements.
          properties:
            Days: {type: integer, minimum: 1}
            Date: {type: string, format: date-time, description: Must be midnight UTC.}
            ExpiredObjectDeleteMarker: {type: boolean}
        Transition:
          type: array
          items:
            type: object
            description: Requires Days or Date. StorageClass must be a class that has its own backend.
            required: [StorageClass]
            properties:
              Days: {type: integer, minimum: 0}
              Date: {type: string, format: date-time, description: Must be midnight UTC.}
              StorageClass: {type: string}
        NoncurrentVersionTransition:
          type: array
          items:
            type: object
            required: [NoncurrentDays, StorageClass]
            properties:
              NoncurrentDays: {type: integer, minimum: 0}
              NewerNoncurrentVersions: {type: integer, minimum: 1, maximum: 100}
              StorageClass: {type: string}
        NoncurrentVersionExpiration:
          type: object
          minProperties: 1
          properties:
            NoncurrentDays: {type: integer, minimum: 1}
            NewerNoncurrentVersions: {type: integer, minimum: 1, maximum: 100}
        AbortIncompleteMultipartUpload:
          type: object
          required: [DaysAfterInitiation]
          properties: {DaysAfterInitiation: {type: integer, minimum: 1}}
    SelectObjectContentRequest:
      type: object
      xml: {name: SelectObjectContentRequest}
      required: [Expression, ExpressionType, InputSerialization, OutputSerialization]
      properties:
        Expression: {type: string, maxLength: 262144}
        ExpressionType: {type: string, enum: [SQL]}
        RequestProgress: {type: object, properties: {Enabled: {type: boolean}}}
        InputSerialization:
          type: object
          properties:
            CompressionType: {type: string, enum: [NONE, GZIP, BZIP2]}
            CSV:
              type: object
              properties:
                FileHeaderInfo: {type: string, enum: [NONE, USE, IGNORE]}
                Comments: {type: string, maxLength: 1}
                FieldDelimiter: {type: string, maxLength: 1}
                RecordDelimiter: {type: string, maxLength: 2}
                QuoteCharacter: {type: string, maxLength: 1}
                QuoteEscapeCharacter: {type: string, maxLength: 1}
                AllowQuotedRecordDelimiter: {type: boolean}
                Encoding: {type: string, enum: [UTF-8, UTF-16, WINDOWS-1252], description: An extension of BleepStore.}
            JSON: {type: object, properties: {Type: {type: string, enum: [DOCUMENT, LINES]}}}
            Parquet: {type: object}
        OutputSerialization:
          type: object
          properties:
            CSV:
              type: object
              properties:
                QuoteFields: {type: string, enum: [ASNEEDED, ALWAYS]}
                FieldDelimiter: {type: string, maxLength: 1}
                RecordDelimiter: {type: string, maxLength: 2}
                QuoteCharacter: {type: string, maxLength: 1}
                QuoteEscapeCharacter: {type: string, maxLength: 1}
            JSON: {type: object, properties: {RecordDelimiter: {type: string, maxLength: 2}}}
        ScanRange: {type: object, properties: {Start: {type: integer, minimum: 0}, End: {type: integer, minimum: 0}}}
    RestoreRequest:
      type: object
      description: Other elements, such as the tier, have no effect.
      xml: {name: RestoreRequest, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      required: [Days]
      properties:
        Days: {type: integer, minimum: 1, maximum: 36500}
    LifecycleFilter:
      type: object
      description: One condition, or several in And.
      properties:
        Prefix: {type: string}
        Tag: {$ref: '#/components/schemas/Tag'}
        ObjectSizeGreaterThan: {type: integer, format: int64}
        ObjectSizeLessThan: {type: integer, format: int64}
        And:
          type: object
          properties:
            Prefix: {type: string}
            Tag: {type: array, items: {$ref: '#/components/schemas/Tag'}}
            ObjectSizeGreaterThan: {type: integer, format: int64}
            ObjectSizeLessThan: {type: integer, format: int64}
    ObjectLockConfiguration:
      type: object
      xml: {name: ObjectLockConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      required: [ObjectLockEnabled]
      properties:
        ObjectLockEnabled: {type: string, enum: [Enabled]}
        Rule:
          type: object
          properties:
            DefaultRetention:
              type: object
              description: Requires either Days or Years.
              required: [Mode]
              properties:
                Mode: {type: string, enum: [GOVERNANCE, COMPLIANCE]}
                Days: {type: integer, minimum: 1, maximum: 36500}
                Years: {type: integer, minimum: 1, maximum: 100}
    Retention:
      type: object
      xml: {name: Retention, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Mode: {type: string, enum: [GOVERNANCE, COMPLIANCE]}
        RetainUntilDate: {type: string, format: date-time}
    LegalHold:
      type: object
      xml: {name: LegalHold, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties: {Status: {type: string, enum: ['ON', 'OFF']}}
    ServerSideEncryptionConfiguration:
      type: object
      xml: {name: ServerSideEncryptionConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Rule:
          type: object
          description: Exactly one rule.
          properties:
            ApplyServerSideEncryptionByDefault:
              type: object
              properties:
                SSEAlgorithm: {type: string, enum: [AES256, 'aws:kms']}
                KMSMasterKeyID: {type: string}
            BucketKeyEnabled: {type: boolean}
            BlockedEncryptionTypes:
              type: object
              properties: {EncryptionType: {type: string, enum: [NONE, SSE-C]}}
    OwnershipControls:
      type: object
      xml: {name: OwnershipControls, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties: {Rule: {$ref: '#/components/schemas/OwnershipRule'}}
    OwnershipRule:
      type: object
      properties: {ObjectOwnership: {$ref: '#/components/schemas/ObjectOwnershipName'}}
    CreateBucketConfiguration:
      type: object
      xml: {name: CreateBucketConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        LocationConstraint: {type: string}
        Tags:
          type: array
          xml: {wrapped: true}
          items: {allOf: [{$ref: '#/components/schemas/Tag'}], xml: {name: Tag}}
    Delete:
      type: object
      xml: {name: Delete, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Object:
          type: array
          minItems: 1
          maxItems: 1000
          items: {$ref: '#/components/schemas/ObjectIdentifier'}
        Quiet: {type: boolean}
    ObjectIdentifier:
      type: object
      required: [Key]
      properties:
        Key: {type: string}
        VersionId: {type: string}
        ETag: {type: string}
        Size: {type: integer}
        LastModifiedTime: {type: string}
    CompleteMultipartUpload:
      type: object
      xml: {name: CompleteMultipartUpload, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Part:
          type: array
          minItems: 1
          maxItems: 10000
          items: {$ref: '#/components/schemas/CompletedPart'}
    CompletedPart:
      type: object
      required: [PartNumber, ETag]
      allOf: [{$ref: '#/components/schemas/PartChecksum'}]
      properties:
        PartNumber: {type: integer, minimum: 1, maximum: 10000}
        ETag: {type: string}
    ReplicationConfiguration:
      type: object
      xml: {name: ReplicationConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Role: {type: string}
        Rule:
          type: array
          maxItems: 1000
          items:
            type: object
            properties:
              ID: {type: string}
              Priority: {type: integer}
              Prefix: {type: string}
              Filter: {$ref: '#/components/schemas/ReportFilter'}
              Status: {type: string, enum: [Enabled, Disabled]}
              SourceSelectionCriteria:
                type: object
                properties:
                  SseKmsEncryptedObjects: {$ref: '#/components/schemas/ReplicationSwitch'}
                  ReplicaModifications: {$ref: '#/components/schemas/ReplicationSwitch'}
              ExistingObjectReplication: {$ref: '#/components/schemas/ReplicationSwitch'}
              DeleteMarkerReplication: {$ref: '#/components/schemas/ReplicationSwitch'}
              DeleteReplication: {$ref: '#/components/schemas/ReplicationSwitch'}
              Destination:
                type: object
                properties:
                  Bucket: {type: string}
                  Account: {type: string}
                  StorageClass: {type: string}
                  AccessControlTranslation: {type: object, properties: {Owner: {type: string, enum: [Destination]}}}
                  EncryptionConfiguration: {type: object, properties: {ReplicaKmsKeyID: {type: string}}}
                  ReplicationTime:
                    type: object
                    properties:
                      Status: {type: string, enum: [Enabled, Disabled]}
                      Time: {type: object, properties: {Minutes: {type: integer}}}
                  Metrics:
                    type: object
                    properties:
                      Status: {type: string, enum: [Enabled, Disabled]}
                      EventThreshold: {type: object, properties: {Minutes: {type: integer}}}
    ReplicationSwitch: {type: object, properties: {Status: {type: string, enum: [Enabled, Disabled]}}}
    BucketLoggingStatus:
      type: object
      xml: {name: BucketLoggingStatus, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        LoggingEnabled:
          type: object
          properties:
            TargetBucket: {type: string}
            TargetPrefix: {type: string}
            TargetGrants:
              type: array
              xml: {wrapped: true}
              items: {allOf: [{$ref: '#/components/schemas/Grant'}], xml: {name: Grant}}
            TargetObjectKeyFormat:
              type: object
              properties:
                SimplePrefix: {type: object}
                PartitionedPrefix:
                  type: object
                  properties: {PartitionDateSource: {type: string, enum: [EventTime, DeliveryTime]}}
    NotificationConfiguration:
      type: object
      xml: {name: NotificationConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        QueueConfiguration:
          type: array
          items:
            type: object
            required: [Queue, Event]
            properties:
              Id: {type: string, maxLength: 255}
              Queue: {type: string, description: The ARN of a target.}
              Event: {type: array, items: {type: string}}
              Filter: {$ref: '#/components/schemas/NotificationFilter'}
        TopicConfiguration:
          type: array
          items:
            type: object
            required: [Topic, Event]
            properties:
              Id: {type: string, maxLength: 255}
              Topic: {type: string, description: The ARN of a target.}
              Event: {type: array, items: {type: string}}
              Filter: {$ref: '#/components/schemas/NotificationFilter'}
        CloudFunctionConfiguration:
          type: array
          items:
            type: object
            required: [CloudFunction, Event]
            properties:
              Id: {type: string, maxLength: 255}
              CloudFunction: {type: string, description: The ARN of a target.}
              Event: {type: array, items: {type: string}}
              Filter: {$ref: '#/components/schemas/NotificationFilter'}
    NotificationFilter:
      type: object
      properties:
        S3Key:
          type: object
          properties:
            FilterRule:
              type: array
              items:
                type: object
                required: [Name, Value]
                properties: {Name: {type: string, description: prefix or suffix}, Value: {type: string}}
    AccelerateConfiguration:
      type: object
      xml: {name: AccelerateConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties: {Status: {type: string, enum: [Enabled, Suspended]}}
    RequestPaymentConfiguration:
      type: object
      xml: {name: RequestPaymentConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties: {Payer: {type: string, enum: [Requester, BucketOwner]}}
    DefaultStorageClassConfiguration:
      type: object
      xml: {name: DefaultStorageClassConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties: {DefaultStorageClass: {type: string, enum: [STANDARD]}}
    AbacStatus:
      type: object
      xml: {name: AbacStatus, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties: {Status: {type: string, enum: [Enabled, Disabled]}}
    ListBucketAnalyticsConfigurationResult:
      type: object
      xml: {name: ListBucketAnalyticsConfigurationResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        ContinuationToken: {type: string}
        AnalyticsConfiguration: {type: array, items: {$ref: '#/components/schemas/AnalyticsConfiguration'}}
        IsTruncated: {type: boolean}
        NextContinuationToken: {type: string}
    ListInventoryConfigurationsResult:
      type: object
      xml: {name: ListInventoryConfigurationsResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        ContinuationToken: {type: string}
        InventoryConfiguration: {type: array, items: {$ref: '#/components/schemas/InventoryConfiguration'}}
        IsTruncated: {type: boolean}
        NextContinuationToken: {type: string}
    ListMetricsConfigurationsResult:
      type: object
      xml: {name: ListMetricsConfigurationsResult, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        ContinuationToken: {type: string}
        MetricsConfiguration: {type: array, items: {$ref: '#/components/schemas/MetricsConfiguration'}}
        IsTruncated: {type: boolean}
        NextContinuationToken: {type: string}
    AnalyticsConfiguration:
      type: object
      xml: {name: AnalyticsConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      required: [Id, StorageClassAnalysis]
      properties:
        Id: {$ref: '#/components/schemas/ReportId'}
        Filter: {$ref: '#/components/schemas/ReportFilter'}
        StorageClassAnalysis:
          type: object
          properties:
            DataExport:
              type: object
              properties:
                OutputSchemaVersion: {type: string, enum: [V_1]}
                Destination:
                  type: object
                  properties:
                    S3BucketDestination:
                      type: object
                      required: [Bucket, Format]
                      properties:
                        BucketAccountId: {type: string}
                        Bucket: {type: string, description: The ARN of a bucket.}
                        Format: {type: string, enum: [CSV]}
                        Prefix: {type: string}
    InventoryConfiguration:
      type: object
      xml: {name: InventoryConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      required: [Id, IsEnabled, Destination, Schedule, IncludedObjectVersions]
      properties:
        Id: {$ref: '#/components/schemas/ReportId'}
        Filter: {type: object, properties: {Prefix: {type: string}}}
        IsEnabled: {type: boolean}
        Destination:
          type: object
          properties:
            S3BucketDestination:
              type: object
              required: [Bucket, Format]
              properties:
                AccountId: {type: string}
                Bucket: {type: string, description: The ARN of a bucket.}
                Format: {type: string, enum: [CSV, Parquet]}
                Prefix: {type: string}
                Encryption:
                  type: object
                  properties:
                    SSE-S3: {type: object}
                    SSE-KMS: {type: object, properties: {KeyId: {type: string}}}
        Schedule: {type: object, properties: {Frequency: {type: string, enum: [Daily, Weekly]}}}
        IncludedObjectVersions: {type: string, enum: [All, Current]}
        OptionalFields: {type: array, xml: {wrapped: true}, items: {type: string, xml: {name: Field}}}
    MetricsConfiguration:
      type: object
      xml: {name: MetricsConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      required: [Id]
      properties:
        Id: {$ref: '#/components/schemas/ReportId'}
        Filter: {$ref: '#/components/schemas/ReportFilter'}
    ReportId: {type: string, pattern: '^[A-Za-z0-9._-]{1,64}$'}
    ReportFilter:
      description: Exactly one of Prefix, Tag and And.
      type: object
      properties:
        Prefix: {type: string}
        Tag: {$ref: '#/components/schemas/Tag'}
        And:
          type: object
          properties:
            Prefix: {type: string}
            Tag: {type: array, items: {$ref: '#/components/schemas/Tag'}}
    ListBucketIntelligentTieringConfigurationsOutput:
      description: An empty list.
      type: object
      xml:
        name: ListBucketIntelligentTieringConfigurationsOutput
        namespace: http://s3.amazonaws.com/doc/2006-03-01/
      properties: {IsTruncated: {type: boolean}}
    ListObjectAnnotationsOutput:
      type: object
      xml: {name: ListObjectAnnotationsOutput, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        Bucket: {type: string}
        Key: {type: string}
        AnnotationPrefix: {type: string}
        MaxAnnotationResults: {type: integer}
        AnnotationCount: {type: integer}
        ContinuationToken: {type: string}
        NextContinuationToken: {type: string}
        Annotations:
          type: array
          xml: {wrapped: true}
          items: {allOf: [{$ref: '#/components/schemas/AnnotationEntry'}], xml: {name: AnnotationEntry}}
    CORSConfiguration:
      type: object
      xml: {name: CORSConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        CORSRule:
          type: array
          maxItems: 100
          items: {$ref: '#/components/schemas/CORSRule'}
    CORSRule:
      type: object
      required: [AllowedMethod, AllowedOrigin]
      properties:
        ID: {type: string, maxLength: 255}
        AllowedOrigin: {type: array, items: {type: string}}
        AllowedMethod: {type: array, items: {type: string, enum: [GET, PUT, POST, DELETE, HEAD]}}
        AllowedHeader: {type: array, items: {type: string}}
        ExposeHeader: {type: array, items: {type: string}}
        MaxAgeSeconds: {type: integer}
    WebsiteConfiguration:
      type: object
      xml: {name: WebsiteConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        IndexDocument: {type: object, properties: {Suffix: {type: string}}}
        ErrorDocument: {type: object, properties: {Key: {type: string}}}
        RedirectAllRequestsTo:
          type: object
          properties: {HostName: {type: string}, Protocol: {type: string, enum: [http, https]}}
        RoutingRules:
          type: array
          xml: {wrapped: true}
          items: {allOf: [{$ref: '#/components/schemas/RoutingRule'}], xml: {name: RoutingRule}}
    RoutingRule:
      type: object
      properties:
        Condition:
          type: object
          properties: {KeyPrefixEquals: {type: string}, HttpErrorCodeReturnedEquals: {type: string}}
        Redirect:
          type: object
          properties:
            Protocol: {type: string, enum: [http, https]}
            HostName: {type: string}
            ReplaceKeyPrefixWith: {type: string}
            ReplaceKeyWith: {type: string}
            HttpRedirectCode: {type: string}
    PublicAccessBlockConfiguration:
      type: object
      xml: {name: PublicAccessBlockConfiguration, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties:
        BlockPublicAcls: {type: boolean}
        IgnorePublicAcls: {type: boolean}
        BlockPublicPolicy: {type: boolean}
        RestrictPublicBuckets: {type: boolean}
    AnnotationEntry:
      type: object
      properties:
        AnnotationName: {type: string}
        LastModified: {type: string, format: date-time}
        ETag: {type: string}
        ChecksumAlgorithm: {$ref: '#/components/schemas/ChecksumAlgorithmName'}
        Size: {type: integer}
    PutObjectAnnotationOutput:
      type: object
      xml: {name: PutObjectAnnotationOutput, namespace: 'http://s3.amazonaws.com/doc/2006-03-01/'}
      properties: {Key: {type: string}, AnnotationName: {type: string}}
    RestoreStatus:
      type: object
      properties:
        IsRestoreInProgress: {type: boolean}
        RestoreExpiryDate: {type: string, format: date-time}
