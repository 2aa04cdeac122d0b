"""Read and render ServerSideEncryptionConfiguration."""

from __future__ import annotations

from bleepstore.domain.encryption import SSE_C, SSE_KMS, SSE_S3, Configuration
from bleepstore.domain.errors import InvalidArgument, MalformedXML, S3NotImplemented
from bleepstore.domain.xml_text import boolean, document, element, optional
from bleepstore.s3.xml.tree import Element, parse


def read_encryption(body: bytes) -> Configuration:
    """Read ServerSideEncryptionConfiguration, which must have exactly one rule.

    Raises: MalformedXML, InvalidArgument, S3NotImplemented (aws:kms:dsse).
    """
    rules = parse(body, "ServerSideEncryptionConfiguration").all("Rule")
    if len(rules) != 1:
        raise MalformedXML
    default, blocked = rules[0].child("ApplyServerSideEncryptionByDefault"), rules[0].child("BlockedEncryptionTypes")
    if default is None and blocked is None:
        raise MalformedXML
    kind, key_id = (SSE_S3, "") if default is None else _default(default)
    bucket_key = rules[0].word("BucketKeyEnabled")
    if bucket_key not in (None, "true", "false"):
        raise MalformedXML
    return Configuration(
        kind, key_id, None if bucket_key is None else bucket_key == "true", () if blocked is None else _blocked(blocked)
    )


def _default(default: Element) -> tuple[str, str]:
    kind, key_id = default.word("SSEAlgorithm"), default.word("KMSMasterKeyID") or ""
    if kind == "aws:kms:dsse":
        raise S3NotImplemented("Encryption by aws:kms:dsse is not implemented.")
    if kind not in (SSE_S3, SSE_KMS):
        raise MalformedXML
    if key_id and kind == SSE_S3:
        raise InvalidArgument(
            "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms",
            ArgumentName="ApplyServerSideEncryptionByDefault",
        )
    return kind, key_id


def _blocked(blocked: Element) -> tuple[str, ...]:
    names = tuple(each.text.strip() for each in blocked.all("EncryptionType"))
    if names not in (("NONE",), (SSE_C,)):
        raise MalformedXML
    return names


def encryption_configuration(configuration: Configuration) -> bytes:
    kind = element("SSEAlgorithm", configuration.kind) + optional("KMSMasterKeyID", configuration.key_id)
    bucket_key = configuration.has_bucket_key
    types = "".join(element("EncryptionType", name) for name in configuration.blocked)
    return document(
        "ServerSideEncryptionConfiguration",
        f"<Rule><ApplyServerSideEncryptionByDefault>{kind}</ApplyServerSideEncryptionByDefault>",
        "" if bucket_key is None else boolean("BucketKeyEnabled", bucket_key),
        f"<BlockedEncryptionTypes>{types}</BlockedEncryptionTypes>" if types else "",
        "</Rule>",
    )
