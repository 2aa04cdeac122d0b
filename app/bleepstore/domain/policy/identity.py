"""Compiles identity policies (of users, groups and roles) and the trust policies of roles.

Unlike a bucket policy, an identity policy has no principals and names resources by their full ARN. It may use actions,
condition keys and resources of services that this server does not implement, because policies are often written for all
of AWS. Source: "IAM JSON policy elements reference", AWS IAM user guide; specs/identities.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from bleepstore.domain.names import ACCOUNT_ID, shown
from bleepstore.domain.policy.conditions import Malformed
from bleepstore.domain.policy.model import PROVIDER, Policy, Principals
from bleepstore.domain.policy.parser import EVERYBODY, Checks, PolicyCache, Reader, check_syntax, either
from bleepstore.domain.policy.patterns import Pattern

IDENTITY_POLICY_MAX_CHARS = 6_144  # as at AWS, not counting white space
ADMIN_POLICY_MAX_CHARS = 20_480  # for managed policies created through the admin APIs; MinIO allows 20 KiB
_FIELDS = frozenset({"Sid", "Effect", "Action", "NotAction", "Resource", "NotResource", "Condition"})
_ACTION = re.compile(r"[A-Za-z0-9-]+:[A-Za-z0-9*?]+")
_ARN = re.compile(r"arn:[^:]*:[^:]*:[^:]*:[^:]*:.+", re.DOTALL)
_ACCOUNT_IN_TEXT = re.compile(r'(?:::|")([0-9]{12})[:"]')
_WITHOUT_RESOURCES = ("admin:", "kms:", "sts:")  # MinIO's policies omit Resource for these actions


class _IdentityReader(Reader):
    fields = _FIELDS
    takes_any_key = True

    def _read_principals(self, _: Mapping[str, Any]) -> tuple[Principals, bool]:
        return _EVERYBODY, False

    def _read_resources(self, entry: Mapping[str, Any], actions: list[Pattern]) -> tuple[Any, bool]:
        if "Resource" not in entry and "NotResource" not in entry:
            if all(action.text.startswith(_WITHOUT_RESOURCES) for action in actions):
                return EVERYBODY, False
            raise Malformed("Policy statement must contain resources.")
        return either(entry, "Resource")

    def _action(self, text: str) -> Pattern:
        if text != EVERYBODY and not _ACTION.fullmatch(text):
            raise Malformed("Actions/Conditions must be prefaced by a vendor, e.g., iam, sdb, ec2, etc.")
        return Pattern(text.lower())

    def _resource(self, text: str) -> Pattern:
        if text != EVERYBODY and not _ARN.fullmatch(text):
            raise Malformed(f'Resource {text} must be in ARN format or "*".')
        return Pattern(text, with_variables=self._has_variables)

    def _check_actions(self, actions: list[Pattern], resources: list[Pattern], bucket: str) -> None:
        """Accept any combination of actions and resources, without checking it.

        For a bucket policy, the base class checks that each action applies to the statement's resources. That check is
        impossible here, because an identity policy may name actions of AWS services that this server does not know.
        """


class _TrustReader(_IdentityReader):
    """Compiles a role's trust policy.

    Each principal that the policy names must exist. Despite its name, the callback `checks.is_user` looks up every kind
    of principal. Its argument is a name as in `bindings.py`, or "provider/NAME".
    """

    fields = frozenset({"Sid", "Effect", "Principal", "Action", "NotAction", "Condition"})

    def _read_principals(self, entry: Mapping[str, Any]) -> tuple[Principals, bool]:
        return Reader._read_principals(self, entry)

    def _read_resources(self, _: Mapping[str, Any], __: list[Pattern]) -> tuple[Any, bool]:
        return EVERYBODY, False

    def _principal(self, kind: str, text: str) -> Principals:
        if kind == "Federated":
            name = text.rpartition("oidc-provider/")[2]
            self._require_user(f"provider/{name}")
            return Principals(roles=frozenset({f"{PROVIDER}{name}"}))
        try:
            return super()._principal(kind, text)
        except Malformed:
            raise Malformed(f'Invalid principal in policy: "{kind}":"{shown(text)}"') from None


_EVERYBODY = Principals(everybody=True)

# These compile a stored policy, with caching. They skip validation, which was done when the policy was stored.
load = PolicyCache(lambda _: _IdentityReader(None)).get
load_trust = PolicyCache(lambda ids: _TrustReader(None, ids)).get


def check(text: str, max_chars: int = IDENTITY_POLICY_MAX_CHARS) -> str:
    """Validate a new identity policy and return the text to store. Raises: Malformed."""
    text = _trimmed(text, max_chars)
    _IdentityReader(Checks("", lambda _: True, lambda: None)).read(text)
    return text


def check_trust(text: str, is_known: Callable[[str], bool]) -> str:
    """Validate a new trust policy and return the text to store. Raises: Malformed.

    The callback `is_known` is called for each principal in the policy, and must return whether that principal exists.
    Its argument is a user's name or id, "role/NAME" or "provider/NAME".
    """
    text = _trimmed(text, IDENTITY_POLICY_MAX_CHARS)
    _TrustReader(Checks("", is_known, lambda: None)).read(text)
    return text


def other_accounts(trust: str) -> list[str]:
    """Return the ids of other accounts that a trust policy mentions."""
    return sorted(set(_ACCOUNT_IN_TEXT.findall(trust)) - {ACCOUNT_ID})


def allows_only_sts(policy: Policy) -> bool:
    """Return whether the policy allows nothing but STS actions."""
    allowed = [each.actions for each in policy.statements if not each.denies]
    return all(not each.negated and all(text.startswith("sts:") for text in each.texts) for each in allowed)


def size_chars(text: str) -> int:
    """Return a policy's length without white space. Policy size limits apply to this length."""
    return sum(map(len, text.split()))


def _trimmed(text: str, max_chars: int) -> str:
    """Check a policy's size and syntax, and strip any BOM and surrounding white space. Raises: Malformed."""
    if size_chars(text) > max_chars:
        raise Malformed(f"Policy exceeds the maximum of {max_chars} characters, not counting white space")
    text = text.removeprefix("\ufeff")
    check_syntax(text)
    return text.strip()


def built_in() -> Iterator[tuple[str, str, str]]:
    """Yield the name, description and text of each built-in policy."""

    def text(*statements: tuple[list[str], str]) -> str:
        return json.dumps(
            {
                "Version": "2012-10-17",
                "Statement": [
                    {"Effect": "Allow", "Action": actions, "Resource": [resource]} for actions, resource in statements
                ],
            },
            indent=1,
        )

    everything = "arn:aws:s3:::*"
    # These policies have the same names and permissions as MinIO's.
    yield "readonly", "Read all objects", text((["s3:GetBucketLocation", "s3:GetObject"], everything))
    yield "writeonly", "Write objects to all buckets", text((["s3:PutObject"], everything))
    yield "readwrite", "Everything in all buckets", text((["s3:*"], everything))
    yield (
        "consoleAdmin",
        "Everything, with users and the server itself",
        text((["admin:*", "kms:*"], "*"), (["s3:*"], everything)),
    )
    yield (
        "diagnostics",
        "Read the state of the server",
        text((["admin:ServerInfo", "admin:StorageInfo", "admin:Prometheus"], "*")),
    )
    # These policies have AWS's names, so that scripts written for AWS can attach them.
    yield "AdministratorAccess", "Everything", text((["*"], "*"))
    yield "AmazonS3FullAccess", "Everything in all buckets", text((["s3:*"], "*"))
    yield "AmazonS3ReadOnlyAccess", "Read everything in all buckets", text((["s3:Get*", "s3:List*"], "*"))
    yield "IAMFullAccess", "Everything with users, groups, roles and policies", text((["iam:*"], "*"))
    yield "IAMReadOnlyAccess", "Read users, groups, roles and policies", text((["iam:Get*", "iam:List*"], "*"))
