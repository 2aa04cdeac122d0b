"""Render bucket and object configurations, such as ACLs, tags and versioning, for GET responses."""

from __future__ import annotations

from bleepstore.domain.acl import Acl, Grant, GranteeType
from bleepstore.domain.types import Tags, Versioning
from bleepstore.domain.xml_text import Directory, document, element, optional, person, tag_elements

_SCHEMA_INSTANCE = "http://www.w3.org/2001/XMLSchema-instance"


def access_control_policy(acl: Acl, directory: Directory) -> bytes:
    """Render an ACL. Grants to groups come first, and the order is otherwise unchanged (specs/access.md)."""
    in_order = sorted(acl.grants, key=lambda grant: grant.type is not GranteeType.GROUP)
    grants = "".join(grant_element(grant, directory) for grant in in_order)
    return document(
        "AccessControlPolicy",
        person("Owner", acl.owner_id, directory),
        f"<AccessControlList>{grants}</AccessControlList>",
    )


def grant_element(grant: Grant, directory: Directory) -> str:
    if grant.type is GranteeType.GROUP:
        who = element("URI", grant.grantee)
    else:
        who = element("ID", grant.grantee) + optional("DisplayName", directory.display_name(grant.grantee))
    # Clients read the grantee's type from the xsi:type attribute.
    return (
        f'<Grant><Grantee xmlns:xsi="{_SCHEMA_INSTANCE}" xsi:type="{grant.type.value}">{who}</Grantee>'
        f"<Permission>{grant.permission.value}</Permission></Grant>"
    )


def tagging(tags: Tags) -> bytes:
    """Render the tags, sorted by key (specs/tagging.md)."""
    return document("Tagging", f"<TagSet>{tag_elements(sorted(tags))}</TagSet>")


def location_constraint(region: str) -> bytes:
    """Render the GetBucketLocation response. The element is empty for us-east-1."""
    return document("LocationConstraint", "" if region == "us-east-1" else region)


def versioning_configuration(versioning: Versioning, mfa_delete: str | None = None) -> bytes:
    """Render the versioning state. The document is empty if versioning was never configured."""
    return document("VersioningConfiguration", optional("Status", versioning.value), optional("MfaDelete", mfa_delete))


def ownership_controls(object_ownership: str) -> bytes:
    return document("OwnershipControls", f"<Rule>{element('ObjectOwnership', object_ownership)}</Rule>")


def default_storage_class(name: str) -> bytes:
    return document("DefaultStorageClassConfiguration", element("DefaultStorageClass", name))


def empty_list(root: str) -> bytes:
    """Render an empty list, for example of a bucket's analytics configurations."""
    return document(root, "<IsTruncated>false</IsTruncated>")


def policy_status(*, is_public: bool) -> bytes:
    return document("PolicyStatus", f"<IsPublic>{'true' if is_public else 'false'}</IsPublic>")
