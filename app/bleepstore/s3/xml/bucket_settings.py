"""Read and render single-value bucket settings: request payment, acceleration, ABAC and MFA Delete."""

from __future__ import annotations

from collections.abc import Container

from bleepstore.domain.errors import MalformedXML
from bleepstore.domain.xml_text import document, element, optional
from bleepstore.s3.xml.tree import parse


def read_payer(body: bytes) -> str:
    """Read RequestPaymentConfiguration and return its Payer, "Requester" or "BucketOwner". Raises: MalformedXML."""
    return _word(body, "RequestPaymentConfiguration", "Payer", ("Requester", "BucketOwner"))


def read_acceleration(body: bytes) -> str:
    """Read AccelerateConfiguration and return its Status, "Enabled" or "Suspended". Raises: MalformedXML."""
    return _word(body, "AccelerateConfiguration", "Status", ("Enabled", "Suspended"))


def read_abac_status(body: bytes) -> str:
    """Read AbacStatus and return its Status, "Enabled" or "Disabled". Raises: MalformedXML."""
    return _word(body, "AbacStatus", "Status", ("Enabled", "Disabled"))


def read_mfa_delete(body: bytes) -> str | None:
    """Return the MfaDelete value of a VersioningConfiguration document, or None if it has none.

    The document must already have been validated by `read_versioning`.
    """
    root = parse(body, "VersioningConfiguration")
    return root.word("MfaDelete") or root.word("MFADelete") or None


def _word(body: bytes, root: str, name: str, allowed: Container[str]) -> str:
    word = parse(body, root).word(name)
    if word is None or word not in allowed:
        raise MalformedXML
    return word


def request_payment(payer: str) -> bytes:
    return document("RequestPaymentConfiguration", element("Payer", payer))


def acceleration(status: str | None) -> bytes:
    """Render AccelerateConfiguration. The document is empty if `status` is None."""
    return document("AccelerateConfiguration", optional("Status", status))


def abac_status(status: str) -> bytes:
    return document("AbacStatus", element("Status", status))
