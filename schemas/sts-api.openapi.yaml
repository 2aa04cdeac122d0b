# AWS's STS API, as far as this server has it. `python -m tests.iam.schema` writes this file; tests/iam/test_schema.py holds it.
openapi: 3.1.0
info: {title: BleepStore STS API, version: 0.5.0, description: 'Temporary credentials. specs/sts.md says what differs from AWS. All
    actions have one path and method, so the key of a path names the action in a query; it may also stand in the form. Lists are NAME.member.1,
    NAME.member.2 and so on. x-iam-action is the permission that an action needs.'}
servers:
- {url: /}
paths:
  /?Action=AssumeRole&Version=2011-06-15:
    post:
      operationId: AssumeRole
      x-iam-action: sts:AssumeRole
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                RoleArn: {type: string}
                RoleSessionName: {type: string}
                PolicyArns:
                  type: array
                  items: {$ref: '#/components/schemas/PolicyDescriptorType'}
                  xml: {wrapped: true}
                Policy: {type: string}
                DurationSeconds: {type: integer}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
                TransitiveTagKeys:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                ExternalId: {type: string}
                SerialNumber: {type: string}
                TokenCode: {type: string}
                SourceIdentity: {type: string}
      responses:
        '200':
          description: AssumeRoleResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Credentials: {$ref: '#/components/schemas/Credentials'}
                  AssumedRoleUser: {$ref: '#/components/schemas/AssumedRoleUser'}
                  PackedPolicySize: {type: integer}
                  SourceIdentity: {type: string}
                  SessionTokenUtilization: {type: integer}
                  SessionTokenSize: {type: integer}
                xml: {name: AssumeRoleResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=AssumeRoleWithWebIdentity&Version=2011-06-15:
    post:
      operationId: AssumeRoleWithWebIdentity
      x-iam-action: sts:AssumeRoleWithWebIdentity
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [WebIdentityToken]
              properties:
                RoleArn: {type: string}
                RoleSessionName: {type: string}
                WebIdentityToken: {type: string}
                PolicyArns:
                  type: array
                  items: {$ref: '#/components/schemas/PolicyDescriptorType'}
                  xml: {wrapped: true}
                Policy: {type: string}
                DurationSeconds: {type: integer}
      responses:
        '200':
          description: AssumeRoleWithWebIdentityResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Credentials: {$ref: '#/components/schemas/Credentials'}
                  SubjectFromWebIdentityToken: {type: string}
                  AssumedRoleUser: {$ref: '#/components/schemas/AssumedRoleUser'}
                  PackedPolicySize: {type: integer}
                  Provider: {type: string}
                  Audience: {type: string}
                  SourceIdentity: {type: string}
                  SessionTokenUtilization: {type: integer}
                  SessionTokenSize: {type: integer}
                xml: {name: AssumeRoleWithWebIdentityResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DecodeAuthorizationMessage&Version=2011-06-15:
    post:
      operationId: DecodeAuthorizationMessage
      x-iam-action: sts:DecodeAuthorizationMessage
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [EncodedMessage]
              properties:
                EncodedMessage: {type: string}
      responses:
        '200':
          description: DecodeAuthorizationMessageResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  DecodedMessage: {type: string}
                xml: {name: DecodeAuthorizationMessageResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetAccessKeyInfo&Version=2011-06-15:
    post:
      operationId: GetAccessKeyInfo
      x-iam-action: sts:GetAccessKeyInfo
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [AccessKeyId]
              properties:
                AccessKeyId: {type: string}
      responses:
        '200':
          description: GetAccessKeyInfoResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Account: {type: string}
                xml: {name: GetAccessKeyInfoResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetCallerIdentity&Version=2011-06-15:
    post:
      operationId: GetCallerIdentity
      x-iam-action: sts:GetCallerIdentity
      responses:
        '200':
          description: GetCallerIdentityResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  UserId: {type: string}
                  Account: {type: string}
                  Arn: {type: string}
                xml: {name: GetCallerIdentityResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetFederationToken&Version=2011-06-15:
    post:
      operationId: GetFederationToken
      x-iam-action: sts:GetFederationToken
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [Name]
              properties:
                Name: {type: string}
                Policy: {type: string}
                PolicyArns:
                  type: array
                  items: {$ref: '#/components/schemas/PolicyDescriptorType'}
                  xml: {wrapped: true}
                DurationSeconds: {type: integer}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200':
          description: GetFederationTokenResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Credentials: {$ref: '#/components/schemas/Credentials'}
                  FederatedUser: {$ref: '#/components/schemas/FederatedUser'}
                  PackedPolicySize: {type: integer}
                  SessionTokenUtilization: {type: integer}
                  SessionTokenSize: {type: integer}
                xml: {name: GetFederationTokenResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetSessionToken&Version=2011-06-15:
    post:
      operationId: GetSessionToken
      x-iam-action: sts:GetSessionToken
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                DurationSeconds: {type: integer}
                SerialNumber: {type: string}
                TokenCode: {type: string}
      responses:
        '200':
          description: GetSessionTokenResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Credentials: {$ref: '#/components/schemas/Credentials'}
                  SessionTokenUtilization: {type: integer}
                  SessionTokenSize: {type: integer}
                xml: {name: GetSessionTokenResult}
        default: {$ref: '#/components/responses/Error'}
components:
  responses:
    Error:
      description: The error
      content:
        text/xml:
          schema:
            type: object
            xml: {name: ErrorResponse}
            properties:
              Error:
                type: object
                properties:
                  Type: {type: string}
                  Code: {type: string}
                  Message: {type: string}
              RequestId: {type: string}
  schemas:
    AssumedRoleUser:
      type: object
      required: [AssumedRoleId, Arn]
      properties:
        AssumedRoleId: {type: string}
        Arn: {type: string}
    Credentials:
      type: object
      required: [AccessKeyId, SecretAccessKey, SessionToken, Expiration]
      properties:
        AccessKeyId: {type: string}
        SecretAccessKey: {type: string}
        SessionToken: {type: string}
        Expiration: {type: string, format: date-time}
    FederatedUser:
      type: object
      required: [FederatedUserId, Arn]
      properties:
        FederatedUserId: {type: string}
        Arn: {type: string}
    PolicyDescriptorType:
      type: object
      properties:
        arn: {type: string}
    Tag:
      type: object
      required: [Key, Value]
      properties:
        Key: {type: string}
        Value: {type: string}
