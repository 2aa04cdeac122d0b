"""Parameter parsing and credential issuing, shared by the STS actions that return temporary credentials."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from bleepstore.auth.canonical import query_pairs
from bleepstore.auth.sigv4 import session_token
from bleepstore.core import last_use
from bleepstore.core.identities import issuing, sessions
from bleepstore.core.identities.attachments import checked
from bleepstore.core.identities.directory import tag_values
from bleepstore.core.identities.issuing import SessionSpec
from bleepstore.core.identities.policies import policy_by_arn
from bleepstore.core.identities.sessions import Session
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.principals import Origin, PolicyLimits, role_subject
from bleepstore.domain.types import Tags
from bleepstore.domain.xml_text import element
from bleepstore.iam.call import Call

HOUR_S: Final = 3_600
DAY_S: Final = 24 * HOUR_S
DURATION_MIN_S: Final = 900
POLICY_MAX_CHARS: Final = 2_048
POLICIES_MAX: Final = 10
TAGS_MAX: Final = 50
_TAGS_CLAIM: Final = "https://aws.amazon.com/tags"
_FLAT_TAG: Final = f"{_TAGS_CLAIM}/principal_tags/"
_FLAT_TRANSITIVE: Final = f"{_TAGS_CLAIM}/transitive_tag_keys"


def issue(call: Call, spec: SessionSpec, by: str = "") -> str:
    """Issue temporary credentials, log the event and return the credentials as XML.

    If the request is unsigned, pass the caller's name for the log as `by`.
    Raises: AccessDenied if the request has MFA parameters, because no user of this server has an MFA device.
    """
    if call.get("SerialNumber") or call.get("TokenCode"):
        raise AccessDenied("MultiFactorAuthentication failed: no user of this server has an MFA device.")
    session, actor = issuing.session_of(spec, call.principal, int(time.time())), call.by
    credentials = issuing.grant(
        call.request.store, session, call.parameters["Action"], actor._replace(name=by or actor.name)
    )
    if spec.role is not None:
        last_use.note(call.request.store, role_subject(spec.role.name, spec.role.id), "sts")
    return (
        f"<Credentials>{element('AccessKeyId', credentials.access_key)}"
        f"{element('SecretAccessKey', credentials.secret_key)}"
        f"{element('SessionToken', credentials.token)}"
        f"{element('Expiration', iso_date(credentials.until_s * 1000))}</Credentials>"
    )


# -- The caller --------------------------------------------------------------------------------------------------


def require_user(call: Call) -> Origin:
    """Check that the request is signed with a user's long-term access key, and return the key's `Origin`.

    The result identifies the user, and holds the policies and expiry time that restrict the key.

    Raises: AccessDenied for anonymous callers and for temporary credentials. Temporary credentials are rejected because
    they could otherwise be renewed indefinitely.
    """
    if call.principal.is_anonymous:
        raise AccessDenied
    if read_session(call) is not None:
        raise AccessDenied(f"Cannot call {call.parameters['Action']} with session credentials")
    return issuing.origin_of(call.identities, call.principal)


def reject_federated(call: Call) -> None:
    """Raise AccessDenied if the caller's credentials come from GetFederationToken.

    The only STS action that such credentials may call is GetCallerIdentity.
    """
    session = read_session(call)
    if session is not None and session.user and session.name:
        raise AccessDenied(f"Cannot call {call.parameters['Action']} with credentials from GetFederationToken")


def read_session(call: Call) -> Session | None:
    """Return the session whose credentials signed the request, or None."""
    raw_query = call.request.target.raw_query
    token = session_token(call.request.headers.values, query_pairs(raw_query) if raw_query else ())
    if token is None or call.principal.is_anonymous or not call.request.enforces_access:
        return None
    return sessions.read(call.identities.key, call.identities.metadata, call.principal.access_key, token)[1]


# -- Parameters --------------------------------------------------------------------------------------------------


def read_duration(call: Call, default_s: int, longest_s: int) -> int:
    """Return the DurationSeconds parameter. Raises: ValidationError if it is out of range."""
    return call.number("DurationSeconds", min(default_s, longest_s), DURATION_MIN_S, longest_s)


def read_text(call: Call, name: str, chars_max: int) -> tuple[str, ...] | None:
    """Return the request parameter called `name` as a one-item tuple, or None if it is missing or empty.

    The result is a tuple because policy condition keys take their values in that form.

    Raises: ValidationError unless the value has 2 to `chars_max` printable characters.
    """
    text = call.get(name)
    if not text:
        return None
    if not 2 <= len(text) <= chars_max or not text.isprintable():
        raise ValidationError(f"{name} must have 2 to {chars_max} printable characters.")
    return (text,)


def read_limits(call: Call) -> PolicyLimits:
    """Return the session policies from the Policy and PolicyArns parameters, or an empty tuple if there are none.

    The result has the form `((policy, ...),)`. The policies share one inner tuple because they are evaluated together,
    as a single restriction on the session.

    Raises: ValidationError, MalformedPolicyDocument.
    """
    found: list[str] = []
    text = call.get("Policy")
    if text:
        # Remove whitespace, because the policy is embedded in the session token.
        compact = json.dumps(json.loads(checked(text, POLICY_MAX_CHARS)), separators=(",", ":"), ensure_ascii=False)
        found.append(compact)
    arns: list[str] = []
    while arn := call.get(f"PolicyArns.member.{len(arns) + 1}.arn"):
        arns.append(arn)
    if len(arns) > POLICIES_MAX:
        raise ValidationError(f"PolicyArns can have at most {POLICIES_MAX} members.")
    for arn in arns:
        policy = policy_by_arn(call.identities, arn)
        if policy is None:
            raise ValidationError(f"There is no managed policy with the ARN {arn}.")
        found.append(policy.name)
    return (tuple(found),) if found else ()


class SessionTags(NamedTuple):
    """The tags of an STS session.

    `added` holds the tags that the request sets. `transitive` holds the tags that carry over if the session assumes
    another role.
    """

    added: Tags = ()
    transitive: Tags = ()

    def after(self, inherited: Tags) -> SessionTags:
        """Return these tags combined with `inherited`, the transitive tags of the caller's own session.

        The inherited tags stay transitive, so they carry over again if the new session assumes another role.

        Raises: ValidationError if the request sets one of the inherited tags again.
        """
        taken = {name.lower() for name, _ in inherited}
        if any(name.lower() in taken for name, _ in self.added):
            raise ValidationError("A transitive tag inherited from the previous session cannot be set again.")
        return SessionTags(self.added, (*inherited, *self.transitive))

    def values(self) -> dict[str, tuple[str, ...]]:
        """Return the tags as policy condition keys and values, for requests signed with the session's credentials."""
        return tag_values((*self.added, *self.transitive))

    def request_values(self) -> dict[str, tuple[str, ...] | None]:
        """Return the policy condition keys, with their values, for authorising the STS request that sets these tags.

        The keys are aws:RequestTag/<name>, aws:TagKeys and sts:TransitiveTagKeys, in lower case.
        """
        names = {name.lower() for name, _ in self.added}
        passed_on = tuple(name for name, _ in self.transitive if name.lower() in names)
        return {
            **{f"aws:requesttag/{name.lower()}": (value,) for name, value in self.added},
            "aws:tagkeys": tuple(name for name, _ in self.added) or None,
            "sts:transitivetagkeys": passed_on or None,
        }


def read_tags(call: Call) -> SessionTags:
    """Return the tags in a request's parameters. Raises: ValidationError."""
    return _checked_tags(call.tags(), call.members("TransitiveTagKeys"))


def tags_of_token(claims: Mapping[str, Any]) -> SessionTags:
    """Return the session tags from the claims of an identity provider's token.

    The tags may be nested in a single claim. Alternatively, each tag may have its own claim, as in tokens from Entra
    ID.
    Raises: ValidationError. Source: "Pass session tags in AWS STS", AWS IAM user guide.
    """
    nested = claims[_TAGS_CLAIM] if isinstance(claims.get(_TAGS_CLAIM), dict) else {}
    nested_tags, listed = nested.get("principal_tags", {}), nested.get("transitive_tag_keys", [])
    flat_listed = claims.get(_FLAT_TRANSITIVE, [])
    if not isinstance(nested_tags, dict) or not isinstance(listed, list) or not isinstance(flat_listed, list | str):
        raise ValidationError("The token's tags are malformed.")
    flat = {name.removeprefix(_FLAT_TAG): value for name, value in claims.items() if name.startswith(_FLAT_TAG)}
    pairs = (*nested_tags.items(), *flat.items())
    # A provider may send the same tag in both forms.
    tags = dict.fromkeys((name, str(value[0] if isinstance(value, list) and value else value)) for name, value in pairs)
    transitive = [*listed, *([flat_listed] if isinstance(flat_listed, str) else flat_listed)]
    return _checked_tags(tuple(tags), [str(each) for each in transitive])


def _checked_tags(tags: Tags, transitive: list[str]) -> SessionTags:
    names = {name.lower() for name, _ in tags}
    if len(tags) > TAGS_MAX or len(names) < len(tags):
        raise ValidationError(f"A session can have at most {TAGS_MAX} tags, and their keys must be unique.")
    if any(not 1 <= len(name) <= 128 or len(value) > 256 for name, value in tags):
        raise ValidationError("A tag's key must have 1 to 128 characters, and its value at most 256.")
    passed_on = {name.lower() for name in transitive}
    if not passed_on <= names:
        raise ValidationError("A transitive tag key must be among the session's tags.")
    return SessionTags(tags, tuple(each for each in tags if each[0].lower() in passed_on))
