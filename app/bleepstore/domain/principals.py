"""`Principal`, the caller of a request, and the origin of the caller's credentials."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

# Restrictions on a credential. Each is a set of policies, given as JSON or as names of managed policies. An action is
# permitted only if every set allows it.
PolicyLimits = tuple[tuple[str, ...], ...]


class CallerIdentity(Protocol):
    """The interface to a caller's IAM identity and policies. It is implemented in `bleepstore.auth.authz.identity`."""

    @property
    def arn(self) -> str: ...
    @property
    def account(self) -> Principal:
        """The account's root user or, for a configured user's temporary credentials, that user."""

    @property
    def user(self) -> str:
        """The user's name, or an empty string for a role session."""

    @property
    def roles(self) -> Collection[str]:
        """The name of the role, and "ROLE/SESSION"."""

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
    """The source of a caller's credentials, and the restrictions that credentials derived from them inherit.

    `user` and `user_id` identify the user whose access key signed the request or started its chain of sessions. Both
    are empty for users of an identity provider. `revocation` identifies the last revocation of that user's sessions.

    Every access key and session that the caller creates inherits `limits` and `expires_ms`. `packed_limits` is `limits`
    in the form stored in a session token. `role_limits` holds the session policies of a role or of an identity
    provider's user. Access keys inherit these but, as at AWS, the next assumed role does not.
    """

    user: str = ""
    user_id: str = ""
    revocation: str = ""
    limits: PolicyLimits = ()
    packed_limits: PolicyLimits = ()
    expires_ms: int | None = None
    role_limits: PolicyLimits = ()
    may_call_iam: bool = True


@dataclass(frozen=True, slots=True)
class Principal:
    """The caller of a request. The anonymous principal has an empty `id` and no access key.

    All IAM users share the root user's `id`, because the resources that they create belong to the account. `values`
    holds the condition keys from the temporary credentials of a caller who has no `member`. `origin` is empty for
    access keys that are defined in the server's configuration.
    """

    id: str  # canonical user id: 64 hexadecimal digits
    name: str = ""
    access_key: str = ""
    is_root: bool = False
    member: CallerIdentity | None = None  # the IAM identity and policies of a user, a role or a restricted access key
    values: Mapping[str, tuple[str, ...]] | None = field(default=None, compare=False)
    origin: Origin = field(default=Origin(), compare=False)

    @property
    def is_anonymous(self) -> bool:
        return not self.id

    @property
    def caller_id(self) -> str:
        """An id that distinguishes callers within an account: a user or session ARN, or otherwise the canonical id."""
        return self.id if self.member is None or self.is_account else self.member.arn

    @property
    def is_account(self) -> bool:
        """Whether the caller is an account itself, possibly with restricted permissions, and not a user or session."""
        return self.member is None or self.member.user == self.member.account.name

    @property
    def writer_id(self) -> str | None:
        """The unique user id or canonical id whose quota the caller's writes count towards. None if anonymous."""
        return self.origin.user_id or self.id or None


ANONYMOUS = Principal(id="")
