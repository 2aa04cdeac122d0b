"""The callers of requests."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

# Each limit is a set of policies, given as texts or as names of managed policies. Every limit has to allow an action.
PolicyLimits = tuple[tuple[str, ...], ...]


class Member(Protocol):
    """What is known of a caller who has policies or limits: see `bleepstore.auth.authz.identity.Member`."""

    @property
    def arn(self) -> str: ...
    @property
    def account(self) -> Principal:
        """The account's root user, or the user of the configuration whose temporary credentials these are."""

    @property
    def user(self) -> str:
        """The name of the user, or an empty text for sessions of roles."""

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
    def permits_beside(self) -> Callable[..., bool]: ...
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
    """Where a caller's credentials come from, and what the credentials made with them inherit.

    `user` and `user_id` name the user whose access key signed the request, or began its chain of sessions. They are empty
    for users of identity providers. `revocation` identifies the last revocation of that user's sessions.
    `limits` and `expires_ms` pass on to every access key and session that the caller makes. `role_limits` are the session
    policies of a role or of an identity provider's user: they pass on to access keys but, as at AWS, not to the next role.
    `packed_limits` are `limits` as a session token holds them.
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

    All users that the store keeps have the `id` of its root user, because what they create belongs to the account.
    `values` are the condition keys that temporary credentials give to the requests of callers who are no members.
    `origin` is empty for the access keys of the configuration.
    """

    id: str  # canonical user id: 64 hexadecimal digits
    name: str = ""
    access_key: str = ""
    is_root: bool = False
    member: Member | None = None  # for users, roles and narrowed keys of the account: what they are and may do
    values: Mapping[str, tuple[str, ...]] | None = field(default=None, compare=False)
    origin: Origin = field(default=Origin(), compare=False)

    @property
    def is_anonymous(self) -> bool:
        return not self.id

    @property
    def caller_id(self) -> str:
        """What tells the callers of one account apart: the ARN of a user or a session, or else the canonical id."""
        return self.id if self.member is None or self.is_account else self.member.arn

    @property
    def is_account(self) -> bool:
        """Whether the caller is an account itself, perhaps with fewer rights, and not one of its users or sessions."""
        return self.member is None or self.member.user == self.member.account.name

    @property
    def writer_id(self) -> str | None:
        """Whose quota the caller's writes count towards: a unique user id, or the canonical id. None if anonymous."""
        return self.origin.user_id or self.id or None


ANONYMOUS = Principal(id="")
