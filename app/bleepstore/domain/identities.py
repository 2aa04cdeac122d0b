"""The IAM identities of the store's account: users, groups, roles, policies, access keys and identity providers.

The metadata engine stores each identity as a JSON object. Fields that have their default value are omitted.
Source: "IAM identities", AWS IAM user guide; specs/identities.md.
"""

from __future__ import annotations

import base64
import enum
import json
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Any, ClassVar, NamedTuple, Self

from bleepstore.domain.names import ACCOUNT_ID
from bleepstore.domain.principals import ROOT, Origin, PolicyLimits, Principal
from bleepstore.domain.types import Tags

ALL_OPENID = "openid:all"  # stands for all users of identity providers in a revocation; no user can have this name
ALL_OPENID_ID = "openid"  # the name of their `UserSessions` record
ARN_PREFIX = f"arn:aws:iam::{ACCOUNT_ID}:"
SESSION_ARN_PREFIX = f"arn:aws:sts::{ACCOUNT_ID}:"
# Earlier releases cannot load a record with an unknown field, so the field `sent` is stored after the description.
_BEFORE_SENT = "\n\nThe policy as MinIO's API received it: "


class Kind(enum.StrEnum):
    USER = "user"
    GROUP = "group"
    ROLE = "role"
    POLICY = "policy"
    KEY = "key"
    PROVIDER = "provider"
    SESSIONS = "sessions"
    TRUST_IDS = "trust_ids"


@dataclass(frozen=True, slots=True, kw_only=True)
class IdentityRecord:
    """The fields common to all identities. An `id` is never reused, even for a new user with a deleted user's name."""

    kind: ClassVar[Kind]

    name: str
    id: str = ""
    path: str = "/"
    created_ms: int = 0
    tags: Tags = ()

    @property
    def arn(self) -> str:
        return f"{ARN_PREFIX}{self.kind}{self.path}{self.name}"

    def dump(self) -> str:
        """Return the record as JSON for storage."""
        found = {each.name: getattr(self, each.name) for each in fields(self)}
        if sent := found.pop("sent", ""):
            found["description"] += _BEFORE_SENT + sent
        defaults = {each.name: each.default for each in fields(self)}
        return json.dumps(
            {name: value for name, value in found.items() if value != defaults[name] and value != {}},
            separators=(",", ":"),
            sort_keys=True,
        )

    @classmethod
    def load(cls, text: str) -> Self:
        return cls(**{name: frozen(value) for name, value in json.loads(text).items()})


def _with_sent(found: dict[str, Any]) -> dict[str, Any]:
    found["description"], _, found["sent"] = found.get("description", "").partition(_BEFORE_SENT)
    return found


def frozen(value: Any) -> Any:
    """Convert the lists in a parsed JSON value to tuples, recursively."""
    return tuple(frozen(each) for each in value) if isinstance(value, list) else value


@dataclass(frozen=True, slots=True, kw_only=True)
class PolicyTarget(IdentityRecord):
    """An identity that can have policies: a user, a group or a role.

    `policies` holds the names of the attached managed policies. `inline` holds the inline policies by name.
    """

    policies: tuple[str, ...] = ()
    inline: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class User(PolicyTarget):
    """An IAM user. `boundary` names the managed policy that is the user's permissions boundary.

    `is_fixed` is true for a user who is defined in the server's configuration. Such a user can only be changed there,
    and is never stored in the metadata.
    """

    kind = Kind.USER

    groups: tuple[str, ...] = ()
    keys: tuple[str, ...] = ()  # the ids of all access keys, oldest first
    is_enabled: bool = True
    boundary: str = ""
    is_fixed: bool = False

    @property
    def arn(self) -> str:
        return f"{ARN_PREFIX}root" if self.name == ROOT else f"{ARN_PREFIX}user{self.path}{self.name}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Group(PolicyTarget):
    """An IAM group. `members` is only a count, because membership is stored in each user's record."""

    kind = Kind.GROUP

    is_enabled: bool = True
    members: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Role(PolicyTarget):
    """An IAM role. `trust` is the trust policy, which defines who may assume the role."""

    kind = Kind.ROLE

    trust: str = ""
    description: str = ""
    session_max_s: int = 3_600
    boundary: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class TrustBinding(IdentityRecord):
    """The `ids` to which a role's trust policy is bound (policy/bindings.py). `name` is the role's unique id.

    This is a record of its own, because earlier releases cannot load a role with an unknown field.
    """

    kind = Kind.TRUST_IDS

    ids: str | None = None


class PolicyVersion(NamedTuple):
    number: int
    created_ms: int
    document: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ManagedPolicy(IdentityRecord):
    """A managed policy, with its `versions` in ascending order.

    `uses` counts the identities to which the policy is attached. `boundaries` counts the identities that have it as
    their permissions boundary. `is_builtin` is true for a policy that ships with the server, and such a policy is never
    stored in the metadata.
    """

    kind = Kind.POLICY

    description: str = ""
    versions: tuple[PolicyVersion, ...] = ()
    default: int = 1
    newest: int = 1  # the highest version number ever assigned
    updated_ms: int = 0
    uses: int = 0
    boundaries: int = 0
    is_builtin: bool = False
    sent: str = ""  # the text that MinIO's API has rewritten into `document`; it never decides a request

    @property
    def document(self) -> str:
        """The text of the default version."""
        return next(each.document for each in self.versions if each.number == self.default)

    @property
    def arn(self) -> str:
        account = "aws" if self.is_builtin else ACCOUNT_ID
        return f"arn:aws:iam::{account}:policy{self.path}{self.name}"

    @classmethod
    def load(cls, text: str) -> Self:
        found: dict[str, Any] = {name: frozen(value) for name, value in json.loads(text).items()}
        found["versions"] = tuple(PolicyVersion(*each) for each in found["versions"])
        return cls(**_with_sent(found))


def replacement_warning(name: str) -> str:
    """Return the warning for operators about a stored policy that has the same name as a built-in policy."""
    return (
        f"the stored policy {name} replaces the built-in one for every identity that uses it. "
        "The built-in one may allow more. To get it back, detach the policy from everybody, and then run: "
        f"bleepstore admin policies remove {name}"
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessKey(IdentityRecord):
    """An access key.

    `name` is the access key id, `user` is its owner (possibly ROOT), and `sealed` is the encrypted secret. `id` is
    the key's epoch, which changes whenever its logins and links must end (core/identities/stamps.py).

    `policy`, if not empty, restricts what the user may do with this key. It is either a policy document or the name of
    a managed policy. `inherited` holds further restrictions, which come from the credentials that created the key.
    """

    kind = Kind.KEY

    user: str
    sealed: str = field(default="", repr=False)
    is_enabled: bool = True
    expires_ms: int | None = None
    label: str = ""
    description: str = ""
    policy: str = ""
    inherited: PolicyLimits = ()
    sent: str = ""  # the text that MinIO's API has rewritten into `policy`; it never decides a request

    @property
    def limits(self) -> PolicyLimits:
        return (*self.inherited, (self.policy,)) if self.policy else self.inherited

    def dump(self) -> str:
        if not self.inherited:
            return IdentityRecord.dump(self)
        # Release 0.2 cannot load a record with an unknown field such as `inherited`, so store all restrictions in
        # `policy`, as a JSON list. That release reads the list as the name of a policy that does not exist, and so
        # denies the key all access.
        return IdentityRecord.dump(replace(self, policy=json.dumps([*self.inherited, self.policy]), inherited=()))

    @classmethod
    def load(cls, text: str) -> Self:
        found: dict[str, Any] = json.loads(text)
        if found.get("policy", "").startswith("["):
            *found["inherited"], found["policy"] = json.loads(found["policy"])
        return cls(**{name: frozen(value) for name, value in _with_sent(found).items()})


@dataclass(frozen=True, slots=True, kw_only=True)
class UserSessions(IdentityRecord):
    """A per-user record that determines whether the user's sessions (temporary credentials) are still valid.

    Most users have no such record. It is needed only after a user's sessions are revoked or the user is renamed.

    The record is stored under the user's unique id, so its `name` field holds that id. If the user has been renamed,
    `renamed_to` holds the current user name.

    A session is valid only while `revocation` has the same value as when the session started, so revoking does not
    depend on a clock. Each revocation sets a new random string. A counter would not be safe, because it could repeat a
    value after a backup is restored.
    """

    kind = Kind.SESSIONS

    revocation: str = ""
    renamed_to: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Provider(IdentityRecord):
    """An OpenID Connect provider. `name` is the issuer's URL without its scheme, as in the provider's ARN."""

    kind = Kind.PROVIDER

    url: str
    clients: tuple[str, ...] = ()  # the accepted token audiences
    thumbprints: tuple[str, ...] = ()

    @property
    def arn(self) -> str:
        return f"{ARN_PREFIX}oidc-provider/{self.name}"


_ID_PREFIXES = {Kind.USER: "AIDA", Kind.GROUP: "AGPA", Kind.ROLE: "AROA", Kind.POLICY: "ANPA", Kind.KEY: "AKIA"}


def new_id(kind: Kind) -> str:
    """Return a new random id for an identity of this kind. For `Kind.KEY`, this is the access key id.

    Source: "IAM identifiers", AWS IAM user guide.
    """
    return random_id(_ID_PREFIXES[kind], 17 if kind is not Kind.KEY else 16)


def random_id(prefix: str, characters: int) -> str:
    return prefix + base64.b32encode(secrets.token_bytes(characters))[:characters].decode()


def new_secret() -> str:
    """Return a new secret key: 40 characters that need no escaping in a URL, a shell or YAML."""
    return secrets.token_urlsafe(30)


class Actor(NamedTuple):
    """Describes the caller who is changing an IAM identity, so that the log can show who made the change.

    The field `origin` holds the restrictions on the caller's own credentials. If the caller creates an access key, the
    new key inherits those restrictions.
    """

    name: str
    access_key: str = ""
    remote_address: str = ""
    request_id: str = ""
    origin: Origin = Origin()

    @classmethod
    def of(cls, caller: Principal, remote_address: str, request_id: str) -> Self:
        return cls(caller.name, caller.access_key, remote_address, request_id, caller.origin)
