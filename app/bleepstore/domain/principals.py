"""`Principal`, the caller of a request, and the origin of the caller's credentials."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import field
from typing import Any, NamedTuple, Protocol

from bleepstore.util.frozen import frozen_dataclass

ROOT = "root"  # the account's root user, who owns the access key in the server's configuration
SESSION_KEY_PREFIX = "ASIA"  # of the access key of temporary credentials

# Restrictions on a credential. Each is a set of policies, given as JSON or as names of managed policies. An action is
# permitted only if every set allows it.
PolicyLimits = tuple[tuple[str, ...], ...]


class CallerIdentity(Protocol):
    """The interface to a caller's IAM identity and policies. It is implemented in `bleepstore.auth.authz.identity`."""

    @property
    def arn(self) -> str: ...
    @property
    def account(self) -> Principal:
        """The principal of the account to which the caller belongs.

        IAM users and role sessions belong to the root user's account. Each user who is defined in the server's
        configuration has a separate account, and all of that user's credentials belong to it.
        """

    @property
    def user(self) -> str:
        """The user's name, or an empty string for a role session."""

    @property
    def unique_id(self) -> str:
        """The id of the stored user or role, which no other identity ever gets."""

    @property
    def roles(self) -> Collection[str]:
        """For a role session, the two names that a policy can use for it: "ROLE" and "ROLE/SESSION"."""

    @property
    def values(self) -> Mapping[str, tuple[str, ...] | None]: ...
    @property
    def permits(self) -> Callable[..., bool]: ...
    @property
    def permits_on_keys(self) -> Callable[..., Callable[..., bool]]: ...
    @property
    def permits_with_write(self) -> Callable[..., bool]: ...
    @property
    def is_within_limits(self) -> Callable[..., bool]: ...
    @property
    def denies(self) -> Callable[..., bool]: ...
    @property
    def allows(self) -> Callable[..., bool]: ...
    @property
    def might_permit(self) -> Callable[..., bool]: ...
    @property
    def may(self) -> Callable[..., bool]: ...
    @property
    def verdict(self) -> Callable[..., Any]: ...


class Origin(NamedTuple):
    """The user behind a caller's credentials, and the restrictions that apply to any credentials the caller creates.

    These fields identify the user:

    * `user`, `user_id`: the user whose access key signed the request. Temporary credentials are traced back, through
      any intermediate sessions, to the user whose access key obtained the first session. Both fields are empty if the
      caller signed in through an identity provider.
    * `revocation`: a random string that changes whenever that user's sessions are revoked.
    * `key_epoch`: the `AccessKey.id` of the stored access key that signed the request, if any.

    Every new access key and session inherits these restrictions:

    * `limits`: the policies that restrict the caller's credentials.
    * `packed_limits`: the same policies, in the form that is stored in a session token.
    * `expires_ms`: the expiry time of the caller's credentials.

    `role_limits` holds the session policies of a caller who assumed a role or signed in through an identity provider. A
    new access key inherits them. As on AWS, a session for another role does not.
    """

    user: str = ""
    user_id: str = ""
    revocation: str = ""
    limits: PolicyLimits = ()
    packed_limits: PolicyLimits = ()
    expires_ms: int | None = None
    role_limits: PolicyLimits = ()
    may_call_iam: bool = True
    key_epoch: str = ""


@frozen_dataclass
class Principal:
    """The caller of a request. The anonymous principal has an empty `id` and no access key.

    The main fields are:

    * `id`: the canonical user id. All IAM users share the root user's id, because the resources that they create belong
      to the account.
    * `member`: the caller's IAM identity, if any.
    * `values`: the values of the policy condition keys for temporary credentials. It is used if the caller has no IAM
      identity.
    * `origin`: where the credentials came from. It is empty for access keys that are defined in the server's
      configuration.
    * `subject`: the access key or role whose last use a request of this caller is (core/last_use.py), if any.
    """

    id: str  # canonical user id: 64 hexadecimal digits
    name: str = ""
    access_key: str = ""
    is_root: bool = False
    member: CallerIdentity | None = None  # the IAM identity and policies of a user, a role or a restricted access key
    values: Mapping[str, tuple[str, ...]] | None = field(default=None, compare=False)
    origin: Origin = field(default=Origin(), compare=False)
    subject: str = field(default="", compare=False)

    @property
    def is_unrestricted_root(self) -> bool:
        """Whether this is root, with credentials that no policy limits."""
        return self.is_root and self.member is None

    @property
    def is_anonymous(self) -> bool:
        return not self.id

    @property
    def caller_id(self) -> str:
        """An id that distinguishes callers within an account.

        This is the ARN for an IAM user or a role session, and the canonical id for any other caller.
        """
        return self.id if self.member is None or self.is_account else self.member.arn

    @property
    def is_account(self) -> bool:
        """Whether the caller is the owner of an account, as opposed to an IAM user or a role session in the account.

        This is true even if the owner uses credentials with restricted permissions.
        """
        return self.member is None or self.member.user == self.member.account.name

    @property
    def writer_id(self) -> str | None:
        """The id of the user whose quota is charged for the caller's writes, or None if the caller is anonymous.

        This is `origin.user_id`, the user to whom the caller's credentials can be traced. If there is no such user, it
        is the caller's canonical user id.
        """
        return self.origin.user_id or self.id or None


ANONYMOUS = Principal(id="")


def key_subject(access_key: str, created_ms: int = 0) -> str:
    """Return the `Principal.subject` of an access key. Keys from the configuration have no time of creation."""
    return f"key/{access_key}/{created_ms}"


def role_subject(name: str, role_id: str) -> str:
    return f"role/{name}/{role_id}"
