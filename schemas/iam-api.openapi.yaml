# AWS's IAM API, as far as this server has it. `python -m tests.iam.schema` writes this file; tests/iam/test_schema.py holds it.
openapi: 3.1.0
info: {title: BleepStore IAM API, version: 0.5.0, description: 'Users, groups, roles, policies and access keys. specs/iam.md says
    what differs from AWS. All actions have one path and method, so the key of a path names the action in a query; it may also stand
    in the form. Lists are NAME.member.1, NAME.member.2 and so on. x-iam-action is the permission that an action needs.'}
servers:
- {url: /}
paths:
  /?Action=AddClientIDToOpenIDConnectProvider&Version=2010-05-08:
    post:
      operationId: AddClientIDToOpenIDConnectProvider
      x-iam-action: iam:AddClientIDToOpenIDConnectProvider
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [OpenIDConnectProviderArn, ClientID]
              properties:
                OpenIDConnectProviderArn: {type: string}
                ClientID: {type: string}
      responses:
        '200': {description: AddClientIDToOpenIDConnectProviderResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=AddUserToGroup&Version=2010-05-08:
    post:
      operationId: AddUserToGroup
      x-iam-action: iam:AddUserToGroup
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName, UserName]
              properties:
                GroupName: {type: string}
                UserName: {type: string}
      responses:
        '200': {description: AddUserToGroupResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=AttachGroupPolicy&Version=2010-05-08:
    post:
      operationId: AttachGroupPolicy
      x-iam-action: iam:AttachGroupPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName, PolicyArn]
              properties:
                GroupName: {type: string}
                PolicyArn: {type: string}
      responses:
        '200': {description: AttachGroupPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=AttachRolePolicy&Version=2010-05-08:
    post:
      operationId: AttachRolePolicy
      x-iam-action: iam:AttachRolePolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, PolicyArn]
              properties:
                RoleName: {type: string}
                PolicyArn: {type: string}
      responses:
        '200': {description: AttachRolePolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=AttachUserPolicy&Version=2010-05-08:
    post:
      operationId: AttachUserPolicy
      x-iam-action: iam:AttachUserPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName, PolicyArn]
              properties:
                UserName: {type: string}
                PolicyArn: {type: string}
      responses:
        '200': {description: AttachUserPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=CreateAccessKey&Version=2010-05-08:
    post:
      operationId: CreateAccessKey
      x-iam-action: iam:CreateAccessKey
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
      responses:
        '200':
          description: CreateAccessKeyResponse
          content:
            text/xml:
              schema:
                type: object
                required: [AccessKey]
                properties:
                  AccessKey: {$ref: '#/components/schemas/AccessKey'}
                xml: {name: CreateAccessKeyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=CreateGroup&Version=2010-05-08:
    post:
      operationId: CreateGroup
      x-iam-action: iam:CreateGroup
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName]
              properties:
                Path: {type: string}
                GroupName: {type: string}
      responses:
        '200':
          description: CreateGroupResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Group]
                properties:
                  Group: {$ref: '#/components/schemas/Group'}
                xml: {name: CreateGroupResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=CreateOpenIDConnectProvider&Version=2010-05-08:
    post:
      operationId: CreateOpenIDConnectProvider
      x-iam-action: iam:CreateOpenIDConnectProvider
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [Url]
              properties:
                Url: {type: string}
                ClientIDList:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                ThumbprintList:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200':
          description: CreateOpenIDConnectProviderResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  OpenIDConnectProviderArn: {type: string}
                  Tags:
                    type: array
                    items: {$ref: '#/components/schemas/Tag'}
                    xml: {wrapped: true}
                xml: {name: CreateOpenIDConnectProviderResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=CreatePolicy&Version=2010-05-08:
    post:
      operationId: CreatePolicy
      x-iam-action: iam:CreatePolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyName, PolicyDocument]
              properties:
                PolicyName: {type: string}
                Path: {type: string}
                PolicyDocument: {type: string}
                Description: {type: string}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200':
          description: CreatePolicyResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Policy: {$ref: '#/components/schemas/Policy'}
                xml: {name: CreatePolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=CreatePolicyVersion&Version=2010-05-08:
    post:
      operationId: CreatePolicyVersion
      x-iam-action: iam:CreatePolicyVersion
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn, PolicyDocument]
              properties:
                PolicyArn: {type: string}
                PolicyDocument: {type: string}
                SetAsDefault: {type: boolean}
      responses:
        '200':
          description: CreatePolicyVersionResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  PolicyVersion: {$ref: '#/components/schemas/PolicyVersion'}
                xml: {name: CreatePolicyVersionResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=CreateRole&Version=2010-05-08:
    post:
      operationId: CreateRole
      x-iam-action: iam:CreateRole
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, AssumeRolePolicyDocument]
              properties:
                Path: {type: string}
                RoleName: {type: string}
                AssumeRolePolicyDocument: {type: string}
                Description: {type: string}
                MaxSessionDuration: {type: integer}
                PermissionsBoundary: {type: string}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200':
          description: CreateRoleResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Role]
                properties:
                  Role: {$ref: '#/components/schemas/Role'}
                xml: {name: CreateRoleResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=CreateUser&Version=2010-05-08:
    post:
      operationId: CreateUser
      x-iam-action: iam:CreateUser
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName]
              properties:
                Path: {type: string}
                UserName: {type: string}
                PermissionsBoundary: {type: string}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200':
          description: CreateUserResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  User: {$ref: '#/components/schemas/User'}
                xml: {name: CreateUserResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteAccessKey&Version=2010-05-08:
    post:
      operationId: DeleteAccessKey
      x-iam-action: iam:DeleteAccessKey
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [AccessKeyId]
              properties:
                UserName: {type: string}
                AccessKeyId: {type: string}
      responses:
        '200': {description: DeleteAccessKeyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteGroup&Version=2010-05-08:
    post:
      operationId: DeleteGroup
      x-iam-action: iam:DeleteGroup
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName]
              properties:
                GroupName: {type: string}
      responses:
        '200': {description: DeleteGroupResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteGroupPolicy&Version=2010-05-08:
    post:
      operationId: DeleteGroupPolicy
      x-iam-action: iam:DeleteGroupPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName, PolicyName]
              properties:
                GroupName: {type: string}
                PolicyName: {type: string}
      responses:
        '200': {description: DeleteGroupPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteLoginProfile&Version=2010-05-08:
    post:
      operationId: DeleteLoginProfile
      x-iam-action: iam:DeleteLoginProfile
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
      responses:
        '200': {description: DeleteLoginProfileResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteOpenIDConnectProvider&Version=2010-05-08:
    post:
      operationId: DeleteOpenIDConnectProvider
      x-iam-action: iam:DeleteOpenIDConnectProvider
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [OpenIDConnectProviderArn]
              properties:
                OpenIDConnectProviderArn: {type: string}
      responses:
        '200': {description: DeleteOpenIDConnectProviderResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeletePolicy&Version=2010-05-08:
    post:
      operationId: DeletePolicy
      x-iam-action: iam:DeletePolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn]
              properties:
                PolicyArn: {type: string}
      responses:
        '200': {description: DeletePolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeletePolicyVersion&Version=2010-05-08:
    post:
      operationId: DeletePolicyVersion
      x-iam-action: iam:DeletePolicyVersion
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn, VersionId]
              properties:
                PolicyArn: {type: string}
                VersionId: {type: string}
      responses:
        '200': {description: DeletePolicyVersionResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteRole&Version=2010-05-08:
    post:
      operationId: DeleteRole
      x-iam-action: iam:DeleteRole
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName]
              properties:
                RoleName: {type: string}
      responses:
        '200': {description: DeleteRoleResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteRolePermissionsBoundary&Version=2010-05-08:
    post:
      operationId: DeleteRolePermissionsBoundary
      x-iam-action: iam:DeleteRolePermissionsBoundary
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName]
              properties:
                RoleName: {type: string}
      responses:
        '200': {description: DeleteRolePermissionsBoundaryResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteRolePolicy&Version=2010-05-08:
    post:
      operationId: DeleteRolePolicy
      x-iam-action: iam:DeleteRolePolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, PolicyName]
              properties:
                RoleName: {type: string}
                PolicyName: {type: string}
      responses:
        '200': {description: DeleteRolePolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteUser&Version=2010-05-08:
    post:
      operationId: DeleteUser
      x-iam-action: iam:DeleteUser
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName]
              properties:
                UserName: {type: string}
      responses:
        '200': {description: DeleteUserResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteUserPermissionsBoundary&Version=2010-05-08:
    post:
      operationId: DeleteUserPermissionsBoundary
      x-iam-action: iam:DeleteUserPermissionsBoundary
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName]
              properties:
                UserName: {type: string}
      responses:
        '200': {description: DeleteUserPermissionsBoundaryResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DeleteUserPolicy&Version=2010-05-08:
    post:
      operationId: DeleteUserPolicy
      x-iam-action: iam:DeleteUserPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName, PolicyName]
              properties:
                UserName: {type: string}
                PolicyName: {type: string}
      responses:
        '200': {description: DeleteUserPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DetachGroupPolicy&Version=2010-05-08:
    post:
      operationId: DetachGroupPolicy
      x-iam-action: iam:DetachGroupPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName, PolicyArn]
              properties:
                GroupName: {type: string}
                PolicyArn: {type: string}
      responses:
        '200': {description: DetachGroupPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DetachRolePolicy&Version=2010-05-08:
    post:
      operationId: DetachRolePolicy
      x-iam-action: iam:DetachRolePolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, PolicyArn]
              properties:
                RoleName: {type: string}
                PolicyArn: {type: string}
      responses:
        '200': {description: DetachRolePolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=DetachUserPolicy&Version=2010-05-08:
    post:
      operationId: DetachUserPolicy
      x-iam-action: iam:DetachUserPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName, PolicyArn]
              properties:
                UserName: {type: string}
                PolicyArn: {type: string}
      responses:
        '200': {description: DetachUserPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetAccessKeyLastUsed&Version=2010-05-08:
    post:
      operationId: GetAccessKeyLastUsed
      x-iam-action: iam:GetAccessKeyLastUsed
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
          description: GetAccessKeyLastUsedResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  UserName: {type: string}
                  AccessKeyLastUsed: {$ref: '#/components/schemas/AccessKeyLastUsed'}
                xml: {name: GetAccessKeyLastUsedResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetAccountAuthorizationDetails&Version=2010-05-08:
    post:
      operationId: GetAccountAuthorizationDetails
      x-iam-action: iam:GetAccountAuthorizationDetails
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                Filter:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                MaxItems: {type: integer}
                Marker: {type: string}
      responses:
        '200':
          description: GetAccountAuthorizationDetailsResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  UserDetailList:
                    type: array
                    items: {$ref: '#/components/schemas/UserDetail'}
                    xml: {wrapped: true}
                  GroupDetailList:
                    type: array
                    items: {$ref: '#/components/schemas/GroupDetail'}
                    xml: {wrapped: true}
                  RoleDetailList:
                    type: array
                    items: {$ref: '#/components/schemas/RoleDetail'}
                    xml: {wrapped: true}
                  Policies:
                    type: array
                    items: {$ref: '#/components/schemas/ManagedPolicyDetail'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: GetAccountAuthorizationDetailsResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetAccountPasswordPolicy&Version=2010-05-08:
    post:
      operationId: GetAccountPasswordPolicy
      x-iam-action: iam:GetAccountPasswordPolicy
      responses:
        '200':
          description: GetAccountPasswordPolicyResponse
          content:
            text/xml:
              schema:
                type: object
                required: [PasswordPolicy]
                properties:
                  PasswordPolicy: {$ref: '#/components/schemas/PasswordPolicy'}
                xml: {name: GetAccountPasswordPolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetAccountSummary&Version=2010-05-08:
    post:
      operationId: GetAccountSummary
      x-iam-action: iam:GetAccountSummary
      responses:
        '200':
          description: GetAccountSummaryResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  SummaryMap:
                    type: object
                    additionalProperties: {type: integer}
                xml: {name: GetAccountSummaryResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetGroup&Version=2010-05-08:
    post:
      operationId: GetGroup
      x-iam-action: iam:GetGroup
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName]
              properties:
                GroupName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: GetGroupResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Group, Users]
                properties:
                  Group: {$ref: '#/components/schemas/Group'}
                  Users:
                    type: array
                    items: {$ref: '#/components/schemas/User'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: GetGroupResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetGroupPolicy&Version=2010-05-08:
    post:
      operationId: GetGroupPolicy
      x-iam-action: iam:GetGroupPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName, PolicyName]
              properties:
                GroupName: {type: string}
                PolicyName: {type: string}
      responses:
        '200':
          description: GetGroupPolicyResponse
          content:
            text/xml:
              schema:
                type: object
                required: [GroupName, PolicyName, PolicyDocument]
                properties:
                  GroupName: {type: string}
                  PolicyName: {type: string}
                  PolicyDocument: {type: string}
                xml: {name: GetGroupPolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetLoginProfile&Version=2010-05-08:
    post:
      operationId: GetLoginProfile
      x-iam-action: iam:GetLoginProfile
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
      responses:
        '200':
          description: GetLoginProfileResponse
          content:
            text/xml:
              schema:
                type: object
                required: [LoginProfile]
                properties:
                  LoginProfile: {$ref: '#/components/schemas/LoginProfile'}
                xml: {name: GetLoginProfileResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetOpenIDConnectProvider&Version=2010-05-08:
    post:
      operationId: GetOpenIDConnectProvider
      x-iam-action: iam:GetOpenIDConnectProvider
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [OpenIDConnectProviderArn]
              properties:
                OpenIDConnectProviderArn: {type: string}
      responses:
        '200':
          description: GetOpenIDConnectProviderResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Url: {type: string}
                  ClientIDList:
                    type: array
                    items: {type: string}
                    xml: {wrapped: true}
                  ThumbprintList:
                    type: array
                    items: {type: string}
                    xml: {wrapped: true}
                  CreateDate: {type: string, format: date-time}
                  Tags:
                    type: array
                    items: {$ref: '#/components/schemas/Tag'}
                    xml: {wrapped: true}
                xml: {name: GetOpenIDConnectProviderResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetPolicy&Version=2010-05-08:
    post:
      operationId: GetPolicy
      x-iam-action: iam:GetPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn]
              properties:
                PolicyArn: {type: string}
      responses:
        '200':
          description: GetPolicyResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Policy: {$ref: '#/components/schemas/Policy'}
                xml: {name: GetPolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetPolicyVersion&Version=2010-05-08:
    post:
      operationId: GetPolicyVersion
      x-iam-action: iam:GetPolicyVersion
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn, VersionId]
              properties:
                PolicyArn: {type: string}
                VersionId: {type: string}
      responses:
        '200':
          description: GetPolicyVersionResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  PolicyVersion: {$ref: '#/components/schemas/PolicyVersion'}
                xml: {name: GetPolicyVersionResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetRole&Version=2010-05-08:
    post:
      operationId: GetRole
      x-iam-action: iam:GetRole
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName]
              properties:
                RoleName: {type: string}
      responses:
        '200':
          description: GetRoleResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Role]
                properties:
                  Role: {$ref: '#/components/schemas/Role'}
                xml: {name: GetRoleResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetRolePolicy&Version=2010-05-08:
    post:
      operationId: GetRolePolicy
      x-iam-action: iam:GetRolePolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, PolicyName]
              properties:
                RoleName: {type: string}
                PolicyName: {type: string}
      responses:
        '200':
          description: GetRolePolicyResponse
          content:
            text/xml:
              schema:
                type: object
                required: [RoleName, PolicyName, PolicyDocument]
                properties:
                  RoleName: {type: string}
                  PolicyName: {type: string}
                  PolicyDocument: {type: string}
                xml: {name: GetRolePolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetUser&Version=2010-05-08:
    post:
      operationId: GetUser
      x-iam-action: iam:GetUser
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
      responses:
        '200':
          description: GetUserResponse
          content:
            text/xml:
              schema:
                type: object
                required: [User]
                properties:
                  User: {$ref: '#/components/schemas/User'}
                xml: {name: GetUserResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=GetUserPolicy&Version=2010-05-08:
    post:
      operationId: GetUserPolicy
      x-iam-action: iam:GetUserPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName, PolicyName]
              properties:
                UserName: {type: string}
                PolicyName: {type: string}
      responses:
        '200':
          description: GetUserPolicyResponse
          content:
            text/xml:
              schema:
                type: object
                required: [UserName, PolicyName, PolicyDocument]
                properties:
                  UserName: {type: string}
                  PolicyName: {type: string}
                  PolicyDocument: {type: string}
                xml: {name: GetUserPolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListAccessKeys&Version=2010-05-08:
    post:
      operationId: ListAccessKeys
      x-iam-action: iam:ListAccessKeys
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListAccessKeysResponse
          content:
            text/xml:
              schema:
                type: object
                required: [AccessKeyMetadata]
                properties:
                  AccessKeyMetadata:
                    type: array
                    items: {$ref: '#/components/schemas/AccessKeyMetadata'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListAccessKeysResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListAccountAliases&Version=2010-05-08:
    post:
      operationId: ListAccountAliases
      x-iam-action: iam:ListAccountAliases
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListAccountAliasesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [AccountAliases]
                properties:
                  AccountAliases:
                    type: array
                    items: {type: string}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListAccountAliasesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListAttachedGroupPolicies&Version=2010-05-08:
    post:
      operationId: ListAttachedGroupPolicies
      x-iam-action: iam:ListAttachedGroupPolicies
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName]
              properties:
                GroupName: {type: string}
                PathPrefix: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListAttachedGroupPoliciesResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  AttachedPolicies:
                    type: array
                    items: {$ref: '#/components/schemas/AttachedPolicy'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListAttachedGroupPoliciesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListAttachedRolePolicies&Version=2010-05-08:
    post:
      operationId: ListAttachedRolePolicies
      x-iam-action: iam:ListAttachedRolePolicies
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName]
              properties:
                RoleName: {type: string}
                PathPrefix: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListAttachedRolePoliciesResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  AttachedPolicies:
                    type: array
                    items: {$ref: '#/components/schemas/AttachedPolicy'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListAttachedRolePoliciesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListAttachedUserPolicies&Version=2010-05-08:
    post:
      operationId: ListAttachedUserPolicies
      x-iam-action: iam:ListAttachedUserPolicies
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName]
              properties:
                UserName: {type: string}
                PathPrefix: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListAttachedUserPoliciesResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  AttachedPolicies:
                    type: array
                    items: {$ref: '#/components/schemas/AttachedPolicy'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListAttachedUserPoliciesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListEntitiesForPolicy&Version=2010-05-08:
    post:
      operationId: ListEntitiesForPolicy
      x-iam-action: iam:ListEntitiesForPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn]
              properties:
                PolicyArn: {type: string}
                EntityFilter: {type: string}
                PathPrefix: {type: string}
                PolicyUsageFilter: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListEntitiesForPolicyResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  PolicyGroups:
                    type: array
                    items: {$ref: '#/components/schemas/PolicyGroup'}
                    xml: {wrapped: true}
                  PolicyUsers:
                    type: array
                    items: {$ref: '#/components/schemas/PolicyUser'}
                    xml: {wrapped: true}
                  PolicyRoles:
                    type: array
                    items: {$ref: '#/components/schemas/PolicyRole'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListEntitiesForPolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListGroupPolicies&Version=2010-05-08:
    post:
      operationId: ListGroupPolicies
      x-iam-action: iam:ListGroupPolicies
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName]
              properties:
                GroupName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListGroupPoliciesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [PolicyNames]
                properties:
                  PolicyNames:
                    type: array
                    items: {type: string}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListGroupPoliciesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListGroups&Version=2010-05-08:
    post:
      operationId: ListGroups
      x-iam-action: iam:ListGroups
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                PathPrefix: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListGroupsResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Groups]
                properties:
                  Groups:
                    type: array
                    items: {$ref: '#/components/schemas/Group'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListGroupsResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListGroupsForUser&Version=2010-05-08:
    post:
      operationId: ListGroupsForUser
      x-iam-action: iam:ListGroupsForUser
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName]
              properties:
                UserName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListGroupsForUserResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Groups]
                properties:
                  Groups:
                    type: array
                    items: {$ref: '#/components/schemas/Group'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListGroupsForUserResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListInstanceProfiles&Version=2010-05-08:
    post:
      operationId: ListInstanceProfiles
      x-iam-action: iam:ListInstanceProfiles
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                PathPrefix: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListInstanceProfilesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [InstanceProfiles]
                properties:
                  InstanceProfiles:
                    type: array
                    items: {$ref: '#/components/schemas/InstanceProfile'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListInstanceProfilesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListInstanceProfilesForRole&Version=2010-05-08:
    post:
      operationId: ListInstanceProfilesForRole
      x-iam-action: iam:ListInstanceProfilesForRole
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName]
              properties:
                RoleName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListInstanceProfilesForRoleResponse
          content:
            text/xml:
              schema:
                type: object
                required: [InstanceProfiles]
                properties:
                  InstanceProfiles:
                    type: array
                    items: {$ref: '#/components/schemas/InstanceProfile'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListInstanceProfilesForRoleResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListMFADevices&Version=2010-05-08:
    post:
      operationId: ListMFADevices
      x-iam-action: iam:ListMFADevices
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListMFADevicesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [MFADevices]
                properties:
                  MFADevices:
                    type: array
                    items: {$ref: '#/components/schemas/MFADevice'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListMFADevicesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListOpenIDConnectProviderTags&Version=2010-05-08:
    post:
      operationId: ListOpenIDConnectProviderTags
      x-iam-action: iam:ListOpenIDConnectProviderTags
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [OpenIDConnectProviderArn]
              properties:
                OpenIDConnectProviderArn: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListOpenIDConnectProviderTagsResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Tags]
                properties:
                  Tags:
                    type: array
                    items: {$ref: '#/components/schemas/Tag'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListOpenIDConnectProviderTagsResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListOpenIDConnectProviders&Version=2010-05-08:
    post:
      operationId: ListOpenIDConnectProviders
      x-iam-action: iam:ListOpenIDConnectProviders
      responses:
        '200':
          description: ListOpenIDConnectProvidersResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  OpenIDConnectProviderList:
                    type: array
                    items: {$ref: '#/components/schemas/OpenIDConnectProviderListEntry'}
                    xml: {wrapped: true}
                xml: {name: ListOpenIDConnectProvidersResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListPolicies&Version=2010-05-08:
    post:
      operationId: ListPolicies
      x-iam-action: iam:ListPolicies
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                Scope: {type: string}
                OnlyAttached: {type: boolean}
                PathPrefix: {type: string}
                PolicyUsageFilter: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListPoliciesResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Policies:
                    type: array
                    items: {$ref: '#/components/schemas/Policy'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListPoliciesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListPolicyTags&Version=2010-05-08:
    post:
      operationId: ListPolicyTags
      x-iam-action: iam:ListPolicyTags
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn]
              properties:
                PolicyArn: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListPolicyTagsResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Tags]
                properties:
                  Tags:
                    type: array
                    items: {$ref: '#/components/schemas/Tag'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListPolicyTagsResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListPolicyVersions&Version=2010-05-08:
    post:
      operationId: ListPolicyVersions
      x-iam-action: iam:ListPolicyVersions
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn]
              properties:
                PolicyArn: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListPolicyVersionsResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Versions:
                    type: array
                    items: {$ref: '#/components/schemas/PolicyVersion'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListPolicyVersionsResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListRolePolicies&Version=2010-05-08:
    post:
      operationId: ListRolePolicies
      x-iam-action: iam:ListRolePolicies
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName]
              properties:
                RoleName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListRolePoliciesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [PolicyNames]
                properties:
                  PolicyNames:
                    type: array
                    items: {type: string}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListRolePoliciesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListRoleTags&Version=2010-05-08:
    post:
      operationId: ListRoleTags
      x-iam-action: iam:ListRoleTags
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName]
              properties:
                RoleName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListRoleTagsResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Tags]
                properties:
                  Tags:
                    type: array
                    items: {$ref: '#/components/schemas/Tag'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListRoleTagsResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListRoles&Version=2010-05-08:
    post:
      operationId: ListRoles
      x-iam-action: iam:ListRoles
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                PathPrefix: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListRolesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Roles]
                properties:
                  Roles:
                    type: array
                    items: {$ref: '#/components/schemas/Role'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListRolesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListSAMLProviders&Version=2010-05-08:
    post:
      operationId: ListSAMLProviders
      x-iam-action: iam:ListSAMLProviders
      responses:
        '200':
          description: ListSAMLProvidersResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  SAMLProviderList:
                    type: array
                    items: {$ref: '#/components/schemas/SAMLProviderListEntry'}
                    xml: {wrapped: true}
                xml: {name: ListSAMLProvidersResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListSSHPublicKeys&Version=2010-05-08:
    post:
      operationId: ListSSHPublicKeys
      x-iam-action: iam:ListSSHPublicKeys
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListSSHPublicKeysResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  SSHPublicKeys:
                    type: array
                    items: {$ref: '#/components/schemas/SSHPublicKeyMetadata'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListSSHPublicKeysResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListServerCertificates&Version=2010-05-08:
    post:
      operationId: ListServerCertificates
      x-iam-action: iam:ListServerCertificates
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                PathPrefix: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListServerCertificatesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [ServerCertificateMetadataList]
                properties:
                  ServerCertificateMetadataList:
                    type: array
                    items: {$ref: '#/components/schemas/ServerCertificateMetadata'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListServerCertificatesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListServiceSpecificCredentials&Version=2010-05-08:
    post:
      operationId: ListServiceSpecificCredentials
      x-iam-action: iam:ListServiceSpecificCredentials
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
                ServiceName: {type: string}
                AllUsers: {type: boolean}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListServiceSpecificCredentialsResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  ServiceSpecificCredentials:
                    type: array
                    items: {$ref: '#/components/schemas/ServiceSpecificCredentialMetadata'}
                    xml: {wrapped: true}
                  Marker: {type: string}
                  IsTruncated: {type: boolean}
                xml: {name: ListServiceSpecificCredentialsResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListSigningCertificates&Version=2010-05-08:
    post:
      operationId: ListSigningCertificates
      x-iam-action: iam:ListSigningCertificates
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                UserName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListSigningCertificatesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Certificates]
                properties:
                  Certificates:
                    type: array
                    items: {$ref: '#/components/schemas/SigningCertificate'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListSigningCertificatesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListUserPolicies&Version=2010-05-08:
    post:
      operationId: ListUserPolicies
      x-iam-action: iam:ListUserPolicies
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName]
              properties:
                UserName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListUserPoliciesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [PolicyNames]
                properties:
                  PolicyNames:
                    type: array
                    items: {type: string}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListUserPoliciesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListUserTags&Version=2010-05-08:
    post:
      operationId: ListUserTags
      x-iam-action: iam:ListUserTags
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName]
              properties:
                UserName: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListUserTagsResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Tags]
                properties:
                  Tags:
                    type: array
                    items: {$ref: '#/components/schemas/Tag'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListUserTagsResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListUsers&Version=2010-05-08:
    post:
      operationId: ListUsers
      x-iam-action: iam:ListUsers
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                PathPrefix: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListUsersResponse
          content:
            text/xml:
              schema:
                type: object
                required: [Users]
                properties:
                  Users:
                    type: array
                    items: {$ref: '#/components/schemas/User'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListUsersResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=ListVirtualMFADevices&Version=2010-05-08:
    post:
      operationId: ListVirtualMFADevices
      x-iam-action: iam:ListVirtualMFADevices
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                AssignmentStatus: {type: string}
                Marker: {type: string}
                MaxItems: {type: integer}
      responses:
        '200':
          description: ListVirtualMFADevicesResponse
          content:
            text/xml:
              schema:
                type: object
                required: [VirtualMFADevices]
                properties:
                  VirtualMFADevices:
                    type: array
                    items: {$ref: '#/components/schemas/VirtualMFADevice'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: ListVirtualMFADevicesResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=PutGroupPolicy&Version=2010-05-08:
    post:
      operationId: PutGroupPolicy
      x-iam-action: iam:PutGroupPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName, PolicyName, PolicyDocument]
              properties:
                GroupName: {type: string}
                PolicyName: {type: string}
                PolicyDocument: {type: string}
      responses:
        '200': {description: PutGroupPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=PutRolePermissionsBoundary&Version=2010-05-08:
    post:
      operationId: PutRolePermissionsBoundary
      x-iam-action: iam:PutRolePermissionsBoundary
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, PermissionsBoundary]
              properties:
                RoleName: {type: string}
                PermissionsBoundary: {type: string}
      responses:
        '200': {description: PutRolePermissionsBoundaryResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=PutRolePolicy&Version=2010-05-08:
    post:
      operationId: PutRolePolicy
      x-iam-action: iam:PutRolePolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, PolicyName, PolicyDocument]
              properties:
                RoleName: {type: string}
                PolicyName: {type: string}
                PolicyDocument: {type: string}
      responses:
        '200': {description: PutRolePolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=PutUserPermissionsBoundary&Version=2010-05-08:
    post:
      operationId: PutUserPermissionsBoundary
      x-iam-action: iam:PutUserPermissionsBoundary
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName, PermissionsBoundary]
              properties:
                UserName: {type: string}
                PermissionsBoundary: {type: string}
      responses:
        '200': {description: PutUserPermissionsBoundaryResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=PutUserPolicy&Version=2010-05-08:
    post:
      operationId: PutUserPolicy
      x-iam-action: iam:PutUserPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName, PolicyName, PolicyDocument]
              properties:
                UserName: {type: string}
                PolicyName: {type: string}
                PolicyDocument: {type: string}
      responses:
        '200': {description: PutUserPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=RemoveClientIDFromOpenIDConnectProvider&Version=2010-05-08:
    post:
      operationId: RemoveClientIDFromOpenIDConnectProvider
      x-iam-action: iam:RemoveClientIDFromOpenIDConnectProvider
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [OpenIDConnectProviderArn, ClientID]
              properties:
                OpenIDConnectProviderArn: {type: string}
                ClientID: {type: string}
      responses:
        '200': {description: RemoveClientIDFromOpenIDConnectProviderResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=RemoveUserFromGroup&Version=2010-05-08:
    post:
      operationId: RemoveUserFromGroup
      x-iam-action: iam:RemoveUserFromGroup
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName, UserName]
              properties:
                GroupName: {type: string}
                UserName: {type: string}
      responses:
        '200': {description: RemoveUserFromGroupResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=SetDefaultPolicyVersion&Version=2010-05-08:
    post:
      operationId: SetDefaultPolicyVersion
      x-iam-action: iam:SetDefaultPolicyVersion
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn, VersionId]
              properties:
                PolicyArn: {type: string}
                VersionId: {type: string}
      responses:
        '200': {description: SetDefaultPolicyVersionResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=SimulateCustomPolicy&Version=2010-05-08:
    post:
      operationId: SimulateCustomPolicy
      x-iam-action: iam:SimulateCustomPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyInputList, ActionNames]
              properties:
                PolicyInputList:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                PermissionsBoundaryPolicyInputList:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                OrderedOrganizationPolicyInputList:
                  type: array
                  items: {$ref: '#/components/schemas/OrderedOrganizationPolicyType'}
                  xml: {wrapped: true}
                ActionNames:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                ResourceArns:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                ContextEntries:
                  type: array
                  items: {$ref: '#/components/schemas/ContextEntry'}
                  xml: {wrapped: true}
                MaxItems: {type: integer}
                Marker: {type: string}
      responses:
        '200':
          description: SimulateCustomPolicyResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  EvaluationResults:
                    type: array
                    items: {$ref: '#/components/schemas/EvaluationResult'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: SimulateCustomPolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=SimulatePrincipalPolicy&Version=2010-05-08:
    post:
      operationId: SimulatePrincipalPolicy
      x-iam-action: iam:SimulatePrincipalPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicySourceArn, ActionNames]
              properties:
                PolicySourceArn: {type: string}
                PolicyInputList:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                PermissionsBoundaryPolicyInputList:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                ActionNames:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                ResourceArns:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
                ContextEntries:
                  type: array
                  items: {$ref: '#/components/schemas/ContextEntry'}
                  xml: {wrapped: true}
                MaxItems: {type: integer}
                Marker: {type: string}
      responses:
        '200':
          description: SimulatePrincipalPolicyResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  EvaluationResults:
                    type: array
                    items: {$ref: '#/components/schemas/EvaluationResult'}
                    xml: {wrapped: true}
                  IsTruncated: {type: boolean}
                  Marker: {type: string}
                xml: {name: SimulatePrincipalPolicyResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=TagOpenIDConnectProvider&Version=2010-05-08:
    post:
      operationId: TagOpenIDConnectProvider
      x-iam-action: iam:TagOpenIDConnectProvider
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [OpenIDConnectProviderArn, Tags]
              properties:
                OpenIDConnectProviderArn: {type: string}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200': {description: TagOpenIDConnectProviderResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=TagPolicy&Version=2010-05-08:
    post:
      operationId: TagPolicy
      x-iam-action: iam:TagPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn, Tags]
              properties:
                PolicyArn: {type: string}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200': {description: TagPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=TagRole&Version=2010-05-08:
    post:
      operationId: TagRole
      x-iam-action: iam:TagRole
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, Tags]
              properties:
                RoleName: {type: string}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200': {description: TagRoleResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=TagUser&Version=2010-05-08:
    post:
      operationId: TagUser
      x-iam-action: iam:TagUser
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName, Tags]
              properties:
                UserName: {type: string}
                Tags:
                  type: array
                  items: {$ref: '#/components/schemas/Tag'}
                  xml: {wrapped: true}
      responses:
        '200': {description: TagUserResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UntagOpenIDConnectProvider&Version=2010-05-08:
    post:
      operationId: UntagOpenIDConnectProvider
      x-iam-action: iam:UntagOpenIDConnectProvider
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [OpenIDConnectProviderArn, TagKeys]
              properties:
                OpenIDConnectProviderArn: {type: string}
                TagKeys:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
      responses:
        '200': {description: UntagOpenIDConnectProviderResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UntagPolicy&Version=2010-05-08:
    post:
      operationId: UntagPolicy
      x-iam-action: iam:UntagPolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [PolicyArn, TagKeys]
              properties:
                PolicyArn: {type: string}
                TagKeys:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
      responses:
        '200': {description: UntagPolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UntagRole&Version=2010-05-08:
    post:
      operationId: UntagRole
      x-iam-action: iam:UntagRole
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, TagKeys]
              properties:
                RoleName: {type: string}
                TagKeys:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
      responses:
        '200': {description: UntagRoleResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UntagUser&Version=2010-05-08:
    post:
      operationId: UntagUser
      x-iam-action: iam:UntagUser
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName, TagKeys]
              properties:
                UserName: {type: string}
                TagKeys:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
      responses:
        '200': {description: UntagUserResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UpdateAccessKey&Version=2010-05-08:
    post:
      operationId: UpdateAccessKey
      x-iam-action: iam:UpdateAccessKey
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [AccessKeyId, Status]
              properties:
                UserName: {type: string}
                AccessKeyId: {type: string}
                Status: {type: string}
      responses:
        '200': {description: UpdateAccessKeyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UpdateAssumeRolePolicy&Version=2010-05-08:
    post:
      operationId: UpdateAssumeRolePolicy
      x-iam-action: iam:UpdateAssumeRolePolicy
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, PolicyDocument]
              properties:
                RoleName: {type: string}
                PolicyDocument: {type: string}
      responses:
        '200': {description: UpdateAssumeRolePolicyResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UpdateGroup&Version=2010-05-08:
    post:
      operationId: UpdateGroup
      x-iam-action: iam:UpdateGroup
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [GroupName]
              properties:
                GroupName: {type: string}
                NewPath: {type: string}
                NewGroupName: {type: string}
      responses:
        '200': {description: UpdateGroupResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UpdateOpenIDConnectProviderThumbprint&Version=2010-05-08:
    post:
      operationId: UpdateOpenIDConnectProviderThumbprint
      x-iam-action: iam:UpdateOpenIDConnectProviderThumbprint
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [OpenIDConnectProviderArn, ThumbprintList]
              properties:
                OpenIDConnectProviderArn: {type: string}
                ThumbprintList:
                  type: array
                  items: {type: string}
                  xml: {wrapped: true}
      responses:
        '200': {description: UpdateOpenIDConnectProviderThumbprintResponse}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UpdateRole&Version=2010-05-08:
    post:
      operationId: UpdateRole
      x-iam-action: iam:UpdateRole
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName]
              properties:
                RoleName: {type: string}
                Description: {type: string}
                MaxSessionDuration: {type: integer}
      responses:
        '200':
          description: UpdateRoleResponse
          content:
            text/xml:
              schema:
                type: object
                properties: {}
                xml: {name: UpdateRoleResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UpdateRoleDescription&Version=2010-05-08:
    post:
      operationId: UpdateRoleDescription
      x-iam-action: iam:UpdateRoleDescription
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [RoleName, Description]
              properties:
                RoleName: {type: string}
                Description: {type: string}
      responses:
        '200':
          description: UpdateRoleDescriptionResponse
          content:
            text/xml:
              schema:
                type: object
                properties:
                  Role: {$ref: '#/components/schemas/Role'}
                xml: {name: UpdateRoleDescriptionResult}
        default: {$ref: '#/components/responses/Error'}
  /?Action=UpdateUser&Version=2010-05-08:
    post:
      operationId: UpdateUser
      x-iam-action: iam:UpdateUser
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [UserName]
              properties:
                UserName: {type: string}
                NewPath: {type: string}
                NewUserName: {type: string}
      responses:
        '200': {description: UpdateUserResponse}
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
    AccessKey:
      type: object
      required: [UserName, AccessKeyId, Status, SecretAccessKey]
      properties:
        UserName: {type: string}
        AccessKeyId: {type: string}
        Status: {type: string}
        SecretAccessKey: {type: string}
        CreateDate: {type: string, format: date-time}
    AccessKeyLastUsed:
      type: object
      required: [ServiceName, Region]
      properties:
        LastUsedDate: {type: string, format: date-time}
        ServiceName: {type: string}
        Region: {type: string}
    AccessKeyMetadata:
      type: object
      properties:
        UserName: {type: string}
        AccessKeyId: {type: string}
        Status: {type: string}
        CreateDate: {type: string, format: date-time}
    AttachedPermissionsBoundary:
      type: object
      properties:
        PermissionsBoundaryType: {type: string}
        PermissionsBoundaryArn: {type: string}
    AttachedPolicy:
      type: object
      properties:
        PolicyName: {type: string}
        PolicyArn: {type: string}
    ContextEntry:
      type: object
      properties:
        ContextKeyName: {type: string}
        ContextKeyValues:
          type: array
          items: {type: string}
          xml: {wrapped: true}
        ContextKeyType: {type: string}
    EvaluationResult:
      type: object
      required: [EvalActionName, EvalDecision]
      properties:
        EvalActionName: {type: string}
        EvalResourceName: {type: string}
        EvalDecision: {type: string}
        MatchedStatements:
          type: array
          items: {$ref: '#/components/schemas/Statement'}
          xml: {wrapped: true}
        MissingContextValues:
          type: array
          items: {type: string}
          xml: {wrapped: true}
        OrganizationsDecisionDetail: {$ref: '#/components/schemas/OrganizationsDecisionDetail'}
        PermissionsBoundaryDecisionDetail: {$ref: '#/components/schemas/PermissionsBoundaryDecisionDetail'}
        EvalDecisionDetails:
          type: object
          additionalProperties: {type: string}
        ResourceSpecificResults:
          type: array
          items: {$ref: '#/components/schemas/ResourceSpecificResult'}
          xml: {wrapped: true}
    Group:
      type: object
      required: [Path, GroupName, GroupId, Arn, CreateDate]
      properties:
        Path: {type: string}
        GroupName: {type: string}
        GroupId: {type: string}
        Arn: {type: string}
        CreateDate: {type: string, format: date-time}
    GroupDetail:
      type: object
      properties:
        Path: {type: string}
        GroupName: {type: string}
        GroupId: {type: string}
        Arn: {type: string}
        CreateDate: {type: string, format: date-time}
        GroupPolicyList:
          type: array
          items: {$ref: '#/components/schemas/PolicyDetail'}
          xml: {wrapped: true}
        AttachedManagedPolicies:
          type: array
          items: {$ref: '#/components/schemas/AttachedPolicy'}
          xml: {wrapped: true}
    InstanceProfile:
      type: object
      required: [Path, InstanceProfileName, InstanceProfileId, Arn, CreateDate, Roles]
      properties:
        Path: {type: string}
        InstanceProfileName: {type: string}
        InstanceProfileId: {type: string}
        Arn: {type: string}
        CreateDate: {type: string, format: date-time}
        Roles:
          type: array
          items: {$ref: '#/components/schemas/Role'}
          xml: {wrapped: true}
        Tags:
          type: array
          items: {$ref: '#/components/schemas/Tag'}
          xml: {wrapped: true}
    LoginProfile:
      type: object
      required: [UserName, CreateDate]
      properties:
        UserName: {type: string}
        CreateDate: {type: string, format: date-time}
        PasswordResetRequired: {type: boolean}
    MFADevice:
      type: object
      required: [UserName, SerialNumber, EnableDate]
      properties:
        UserName: {type: string}
        SerialNumber: {type: string}
        EnableDate: {type: string, format: date-time}
    ManagedPolicyDetail:
      type: object
      properties:
        PolicyName: {type: string}
        PolicyId: {type: string}
        Arn: {type: string}
        Path: {type: string}
        DefaultVersionId: {type: string}
        AttachmentCount: {type: integer}
        PermissionsBoundaryUsageCount: {type: integer}
        IsAttachable: {type: boolean}
        Description: {type: string}
        CreateDate: {type: string, format: date-time}
        UpdateDate: {type: string, format: date-time}
        PolicyVersionList:
          type: array
          items: {$ref: '#/components/schemas/PolicyVersion'}
          xml: {wrapped: true}
    OpenIDConnectProviderListEntry:
      type: object
      properties:
        Arn: {type: string}
    OrderedOrganizationPolicyType:
      type: object
      properties:
        ServiceControlPolicyInputList:
          type: array
          items: {type: string}
          xml: {wrapped: true}
    OrganizationsDecisionDetail:
      type: object
      properties:
        AllowedByOrganizations: {type: boolean}
    PasswordPolicy:
      type: object
      properties:
        MinimumPasswordLength: {type: integer}
        RequireSymbols: {type: boolean}
        RequireNumbers: {type: boolean}
        RequireUppercaseCharacters: {type: boolean}
        RequireLowercaseCharacters: {type: boolean}
        AllowUsersToChangePassword: {type: boolean}
        ExpirePasswords: {type: boolean}
        MaxPasswordAge: {type: integer}
        PasswordReusePrevention: {type: integer}
        HardExpiry: {type: boolean}
    PermissionsBoundaryDecisionDetail:
      type: object
      properties:
        AllowedByPermissionsBoundary: {type: boolean}
    Policy:
      type: object
      properties:
        PolicyName: {type: string}
        PolicyId: {type: string}
        Arn: {type: string}
        Path: {type: string}
        DefaultVersionId: {type: string}
        AttachmentCount: {type: integer}
        PermissionsBoundaryUsageCount: {type: integer}
        IsAttachable: {type: boolean}
        Description: {type: string}
        CreateDate: {type: string, format: date-time}
        UpdateDate: {type: string, format: date-time}
        Tags:
          type: array
          items: {$ref: '#/components/schemas/Tag'}
          xml: {wrapped: true}
    PolicyDetail:
      type: object
      properties:
        PolicyName: {type: string}
        PolicyDocument: {type: string}
    PolicyGroup:
      type: object
      properties:
        GroupName: {type: string}
        GroupId: {type: string}
    PolicyRole:
      type: object
      properties:
        RoleName: {type: string}
        RoleId: {type: string}
    PolicyUser:
      type: object
      properties:
        UserName: {type: string}
        UserId: {type: string}
    PolicyVersion:
      type: object
      properties:
        Document: {type: string}
        VersionId: {type: string}
        IsDefaultVersion: {type: boolean}
        CreateDate: {type: string, format: date-time}
    Position:
      type: object
      properties:
        Line: {type: integer}
        Column: {type: integer}
    ResourceSpecificResult:
      type: object
      required: [EvalResourceName, EvalResourceDecision]
      properties:
        EvalResourceName: {type: string}
        EvalResourceDecision: {type: string}
        MatchedStatements:
          type: array
          items: {$ref: '#/components/schemas/Statement'}
          xml: {wrapped: true}
        MissingContextValues:
          type: array
          items: {type: string}
          xml: {wrapped: true}
        EvalDecisionDetails:
          type: object
          additionalProperties: {type: string}
        PermissionsBoundaryDecisionDetail: {$ref: '#/components/schemas/PermissionsBoundaryDecisionDetail'}
    Role:
      type: object
      required: [Path, RoleName, RoleId, Arn, CreateDate]
      properties:
        Path: {type: string}
        RoleName: {type: string}
        RoleId: {type: string}
        Arn: {type: string}
        CreateDate: {type: string, format: date-time}
        AssumeRolePolicyDocument: {type: string}
        Description: {type: string}
        MaxSessionDuration: {type: integer}
        PermissionsBoundary: {$ref: '#/components/schemas/AttachedPermissionsBoundary'}
        Tags:
          type: array
          items: {$ref: '#/components/schemas/Tag'}
          xml: {wrapped: true}
        RoleLastUsed: {$ref: '#/components/schemas/RoleLastUsed'}
        SourceRoleTemplate: {$ref: '#/components/schemas/SourceRoleTemplate'}
    RoleDetail:
      type: object
      properties:
        Path: {type: string}
        RoleName: {type: string}
        RoleId: {type: string}
        Arn: {type: string}
        CreateDate: {type: string, format: date-time}
        AssumeRolePolicyDocument: {type: string}
        InstanceProfileList:
          type: array
          items: {$ref: '#/components/schemas/InstanceProfile'}
          xml: {wrapped: true}
        RolePolicyList:
          type: array
          items: {$ref: '#/components/schemas/PolicyDetail'}
          xml: {wrapped: true}
        AttachedManagedPolicies:
          type: array
          items: {$ref: '#/components/schemas/AttachedPolicy'}
          xml: {wrapped: true}
        PermissionsBoundary: {$ref: '#/components/schemas/AttachedPermissionsBoundary'}
        Tags:
          type: array
          items: {$ref: '#/components/schemas/Tag'}
          xml: {wrapped: true}
        RoleLastUsed: {$ref: '#/components/schemas/RoleLastUsed'}
    RoleLastUsed:
      type: object
      properties:
        LastUsedDate: {type: string, format: date-time}
        Region: {type: string}
    SAMLProviderListEntry:
      type: object
      properties:
        Arn: {type: string}
        ValidUntil: {type: string, format: date-time}
        CreateDate: {type: string, format: date-time}
    SSHPublicKeyMetadata:
      type: object
      required: [UserName, SSHPublicKeyId, Status, UploadDate]
      properties:
        UserName: {type: string}
        SSHPublicKeyId: {type: string}
        Status: {type: string}
        UploadDate: {type: string, format: date-time}
    ServerCertificateMetadata:
      type: object
      required: [Path, ServerCertificateName, ServerCertificateId, Arn]
      properties:
        Path: {type: string}
        ServerCertificateName: {type: string}
        ServerCertificateId: {type: string}
        Arn: {type: string}
        UploadDate: {type: string, format: date-time}
        Expiration: {type: string, format: date-time}
    ServiceSpecificCredentialMetadata:
      type: object
      required: [UserName, Status, CreateDate, ServiceSpecificCredentialId, ServiceName]
      properties:
        UserName: {type: string}
        Status: {type: string}
        ServiceUserName: {type: string}
        ServiceCredentialAlias: {type: string}
        CreateDate: {type: string, format: date-time}
        ExpirationDate: {type: string, format: date-time}
        ServiceSpecificCredentialId: {type: string}
        ServiceName: {type: string}
    SigningCertificate:
      type: object
      required: [UserName, CertificateId, CertificateBody, Status]
      properties:
        UserName: {type: string}
        CertificateId: {type: string}
        CertificateBody: {type: string}
        Status: {type: string}
        UploadDate: {type: string, format: date-time}
    SourceRoleTemplate:
      type: object
      required: [TemplateArn, TemplateMinorVersion]
      properties:
        TemplateArn: {type: string}
        TemplateMinorVersion: {type: integer}
    Statement:
      type: object
      properties:
        SourcePolicyId: {type: string}
        SourcePolicyType: {type: string}
        StartPosition: {$ref: '#/components/schemas/Position'}
        EndPosition: {$ref: '#/components/schemas/Position'}
    Tag:
      type: object
      required: [Key, Value]
      properties:
        Key: {type: string}
        Value: {type: string}
    User:
      type: object
      required: [Path, UserName, UserId, Arn, CreateDate]
      properties:
        Path: {type: string}
        UserName: {type: string}
        UserId: {type: string}
        Arn: {type: string}
        CreateDate: {type: string, format: date-time}
        PasswordLastUsed: {type: string, format: date-time}
        PermissionsBoundary: {$ref: '#/components/schemas/AttachedPermissionsBoundary'}
        Tags:
          type: array
          items: {$ref: '#/components/schemas/Tag'}
          xml: {wrapped: true}
    UserDetail:
      type: object
      properties:
        Path: {type: string}
        UserName: {type: string}
        UserId: {type: string}
        Arn: {type: string}
        CreateDate: {type: string, format: date-time}
        UserPolicyList:
          type: array
          items: {$ref: '#/components/schemas/PolicyDetail'}
          xml: {wrapped: true}
        GroupList:
          type: array
          items: {type: string}
          xml: {wrapped: true}
        AttachedManagedPolicies:
          type: array
          items: {$ref: '#/components/schemas/AttachedPolicy'}
          xml: {wrapped: true}
        PermissionsBoundary: {$ref: '#/components/schemas/AttachedPermissionsBoundary'}
        Tags:
          type: array
          items: {$ref: '#/components/schemas/Tag'}
          xml: {wrapped: true}
    VirtualMFADevice:
      type: object
      required: [SerialNumber]
      properties:
        SerialNumber: {type: string}
        Base32StringSeed: {type: string, format: byte}
        QRCodePNG: {type: string, format: byte}
        User: {$ref: '#/components/schemas/User'}
        EnableDate: {type: string, format: date-time}
        Tags:
          type: array
          items: {$ref: '#/components/schemas/Tag'}
          xml: {wrapped: true}
