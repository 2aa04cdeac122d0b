"""Renders the XML elements of IAM responses: identities, policies and paginated lists."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Final
from urllib.parse import quote

from bleepstore.core.identities.condition_keys import arn_of_policy
from bleepstore.core.identities.directory import Identities
from bleepstore.core.last_use import Use
from bleepstore.domain.dates import iso_date
from bleepstore.domain.identities import Group, IdentityRecord, ManagedPolicy, PolicyTarget, PolicyVersion, Role, User
from bleepstore.domain.principals import role_subject
from bleepstore.domain.types import Tags
from bleepstore.domain.xml_text import boolean, element, optional
from bleepstore.iam.call import Call

ITEMS_DEFAULT: Final = 100
ITEMS_MAX: Final = 1_000


def page[N: str | IdentityRecord](call: Call, name: str, items: Iterable[N], render: Callable[[N], str]) -> str:
    """Render one page of a list of names or identities: up to MaxItems items, followed by IsTruncated and Marker.

    The caller must already have skipped the items up to the request's Marker, which is the last name of a page.

    `name` is the XML tag that encloses the items, such as "Users".
    """
    found, is_truncated = first(call, items)
    last: str | IdentityRecord = found[-1] if is_truncated else ""
    return f"{members(name, map(render, found))}{rest(last if isinstance(last, str) else last.name)}"


def first[T](call: Call, items: Iterable[T]) -> tuple[list[T], bool]:
    """Return the first MaxItems items, and whether there are more. Raises: ValidationError."""
    most = call.number("MaxItems", ITEMS_DEFAULT, 1, ITEMS_MAX)
    found = list(islice(items, most + 1))
    return found[:most], len(found) > most


def rest(marker: str) -> str:
    return f"{boolean('IsTruncated', bool(marker))}{optional('Marker', marker)}"


def after(call: Call, names: Iterable[str]) -> list[str]:
    """Return the names that come after the request's Marker, sorted."""
    marker = call.get("Marker")
    return sorted(name for name in names if name > marker)


def members(name: str, contents: Iterable[str]) -> str:
    return f"<{name}>{''.join(f'<member>{content}</member>' for content in contents)}</{name}>"


def date(name: str, moment_ms: int) -> str:
    """Render a date in IAM's format, without fractional seconds."""
    return f"<{name}>{iso_date(moment_ms)[:-5]}Z</{name}>"


def document(name: str, text: str) -> str:
    """Render a policy document, URL-encoded as IAM requires. Source: "GetPolicyVersion", AWS IAM API reference."""
    return f"<{name}>{quote(text, safe='')}</{name}>"


def tags(found: Tags) -> str:
    return members("Tags", (f"{element('Key', key)}{element('Value', value)}" for key, value in found))


# -- identities ------------------------------------------------------------------------------------------------------


def summary(found: User | Group | Role) -> str:
    """Render the fields of a user, group or role that appear in listings."""
    kind = found.kind.title()
    common = (
        f"{element('Path', found.path)}{element(f'{kind}Name', found.name)}{element(f'{kind}Id', found.id)}"
        f"{element('Arn', found.arn)}{date('CreateDate', found.created_ms)}"
    )
    if not isinstance(found, Role):
        return common
    return (
        f"{common}{document('AssumeRolePolicyDocument', found.trust)}"
        f"{optional('Description', found.description)}{element('MaxSessionDuration', str(found.session_max_s))}"
    )


def in_full(found: User | Role, identities: Identities) -> str:
    return f"{summary(found)}{boundary(found, identities)}{tags(found.tags) if found.tags else ''}"


def role_last_used(call: Call, role: Role) -> str:
    use = call.last_uses.of(role_subject(role.name, role.id))
    return f"<RoleLastUsed>{'' if use is None else when_and_where(call, use)}</RoleLastUsed>"


def when_and_where(call: Call, use: Use) -> str:
    return date("LastUsedDate", use.moment_ms) + element("Region", call.request.store.region or "N/A")


def boundary(found: User | Role, identities: Identities) -> str:
    if not found.boundary:
        return ""
    arn = element("PermissionsBoundaryArn", arn_of_policy(identities, found.boundary))
    kind = "<PermissionsBoundaryType>PermissionsBoundaryPolicy</PermissionsBoundaryType>"
    return f"<PermissionsBoundary>{kind}{arn}</PermissionsBoundary>"


def attached(name: str, identities: Identities) -> str:
    """Render the name and ARN of a managed policy, for a list of attached policies."""
    return f"{element('PolicyName', name)}{element('PolicyArn', arn_of_policy(identities, name))}"


def inline(identity: PolicyTarget, name: str) -> str:
    return f"{element('PolicyName', name)}{document('PolicyDocument', identity.inline[name])}"


# -- managed policies ------------------------------------------------------------------------------------------------


def policy(found: ManagedPolicy, uses: int, boundaries: int) -> str:
    """Render a managed policy with its attachment count and its permissions boundary usage count."""
    return (
        f"{element('PolicyName', found.name)}{element('PolicyId', found.id)}{element('Arn', found.arn)}"
        f"{element('Path', found.path)}<DefaultVersionId>v{found.default}</DefaultVersionId>"
        f"<AttachmentCount>{uses}</AttachmentCount>"
        f"<PermissionsBoundaryUsageCount>{boundaries}</PermissionsBoundaryUsageCount>"
        f"<IsAttachable>true</IsAttachable>{date('CreateDate', found.created_ms)}{date('UpdateDate', found.updated_ms)}"
    )


def version(found: PolicyVersion, default: int, *, with_document: bool = True) -> str:
    return (
        f"{document('Document', found.document) if with_document else ''}<VersionId>v{found.number}</VersionId>"
        f"{boolean('IsDefaultVersion', found.number == default)}{date('CreateDate', found.created_ms)}"
    )
