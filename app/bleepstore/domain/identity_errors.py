"""IAM and STS errors about users, groups, roles, policies, access keys and sessions.

Source: "Common errors", AWS IAM API reference.
"""

from __future__ import annotations

from bleepstore.domain.errors import AccessDenied, InvalidAccessKeyId, S3Error


class NoSuchEntity(S3Error, status=404):
    default = "There is no such identity."


class EntityAlreadyExists(S3Error, status=409):
    default = "The identity exists already."


class DeleteConflict(S3Error, status=409):
    default = "The identity cannot be deleted while other resources belong to it."


class LimitExceeded(S3Error, status=409):
    default = "The request would exceed a limit of the identity."


class ConcurrentModification(S3Error, status=409):
    default = "The identity is being changed by another request. Try again."


class UnmodifiableEntity(S3Error, status=400):
    default = "This identity cannot be changed."


class MalformedPolicyDocument(S3Error, status=400):
    default = "The policy document was malformed."


class InvalidInput(S3Error, status=400):
    default = "An input parameter was invalid."


class ValidationError(S3Error, status=400):
    default = "An input parameter was invalid."


class ExpiredToken(S3Error, status=400):
    default = "The provided token has expired."


class SessionEnded(InvalidAccessKeyId):
    default = (
        "This session was revoked, or the user, role or access key that it came from was deleted or disabled. Get new "
        "temporary credentials."
    )


class SessionMayNotCallIam(AccessDenied):
    default = (
        "Credentials of GetSessionToken and GetFederationToken cannot read or change identities. "
        "Sign with an access key, or assume a role."
    )


class PackedPolicyTooLarge(S3Error, status=400):
    default = (
        "The session's policies and tags, and the claims from an identity provider such as groups, are too long for a "
        "token. Send fewer of them."
    )


# Errors about web identity tokens. The caller is not told why a token failed. The reason is logged instead.


class InvalidIdentityToken(S3Error, status=400):
    default = "The web identity token could not be validated."


class ExpiredIdentityToken(S3Error):
    code, status, default = "ExpiredTokenException", 400, "The web identity token has expired."


class IDPCommunicationError(S3Error, status=400):
    default = "The identity provider did not respond. Please try again."
