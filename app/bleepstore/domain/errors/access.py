"""S3 errors of authentication and authorisation: signatures, credentials, ACLs, policies and quotas."""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.domain.errors.base import S3Error


class AuthorizationHeaderMalformed(S3Error, status=400):
    default = "The authorization header is malformed."


class AuthorizationQueryParametersError(S3Error, status=400):
    default = (
        "Query-string authentication needs the X-Amz-Algorithm, X-Amz-Credential, X-Amz-Signature, X-Amz-Date, "
        "X-Amz-SignedHeaders and X-Amz-Expires parameters."
    )


class InvalidBucketAclWithObjectOwnership(S3Error, status=400):
    default = "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting."


class AccessControlListNotSupported(S3Error, status=400):
    default = "The bucket does not allow ACLs."


class InvalidToken(S3Error, status=400):
    default = "The provided token is malformed or otherwise invalid."


class InvalidPolicyDocument(S3Error, status=400):
    default = "The content of the form does not meet the conditions specified in the policy document."


class MalformedPolicy(S3Error, status=400):
    default = "The policy is not valid JSON, or has an element that is not supported."


class MalformedACLError(S3Error, status=400):
    default = "The XML you provided was not well-formed or did not validate against our published schema."


class MissingSecurityHeader(S3Error, status=400):
    default = "Your request was missing a required header."


class UnresolvableGrantByEmailAddress(S3Error, status=400):
    default = "The e-mail address you provided does not match any account on record."


class XAmzContentSHA256Mismatch(S3Error, status=400):
    default = "The provided 'x-amz-content-sha256' header does not match what was computed."


class Denial(NamedTuple):
    """Why a request was denied. It is for the logs, because it may tell more than the caller may know."""

    action: str
    resource: str
    reason: str


class AccessDenied(S3Error, status=403):
    default = "Access Denied"
    denial: Denial | None = None

    def saying(self, message: str) -> AccessDenied:
        """Return an error with the same denial and another message."""
        other = AccessDenied(message)
        other.denial = self.explained
        return other

    @property
    def explained(self) -> Denial | None:
        """The denial for the logs. An error that no policy has caused gives the reason in its message."""
        return self.denial or (None if self.message == AccessDenied.default else Denial("", "", self.message))


class BucketReadOnly(AccessDenied):
    """The bucket has the document READ_ONLY."""

    default = "The bucket is read-only."


class ObjectLocked(AccessDenied):
    """The version is protected by a retention period or a legal hold."""

    default = "Access Denied because object protected by object lock."


class AccessForbidden(S3Error, status=403):
    default = "CORSResponse: CORS is not enabled for this bucket."


class InvalidAccessKeyId(S3Error, status=403):
    default = "The AWS access key Id you provided does not exist in our records."


class QuotaExceeded(S3Error, status=403):
    """A write would exceed a quota.

    S3 has no quotas, so this error uses Ceph's error code and HTTP status. Clients do not retry it.
    """

    default = "The quota of the bucket would be exceeded. Old versions and unfinished uploads count too."


class UserQuotaExceeded(QuotaExceeded):
    default = "The quota of the user would be exceeded. Old versions and unfinished uploads count too."


class RequestTimeTooSkewed(S3Error, status=403):
    default = "The difference between the request time and the server's time is too large."


class SignatureDoesNotMatch(S3Error, status=403):
    default = (
        "The request signature we calculated does not match the signature you provided. "
        "Check your key and signing method."
    )
