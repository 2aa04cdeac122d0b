"""Reads certificates and keys as people and tools save them, and returns the strict PEM that TLS libraries need."""

from __future__ import annotations

import base64
import re
from typing import Final

CERTIFICATE: Final = "CERTIFICATE"

_DER_STARTS: Final = (b"\x30\x80", b"\x30\x81", b"\x30\x82")  # a sequence, and the number of bytes that give its length
_NOT_PEM: Final = "is not PEM; convert it with `openssl pkcs12` (.p12, .pfx), `openssl pkcs7` (.p7b) or `openssl x509`"
_COMMENT: Final = re.compile(r"#[^\r\n]*")
_BLOCK: Final = re.compile(r"([A-Z0-9 ]+)-----(.*?)-----END \1-----", re.DOTALL)
_LINE_CHARS: Final = 64


def blocks(data: bytes) -> list[tuple[str, str]]:
    """Return the label and the PEM text of each block. A binary (DER) file counts as one certificate.

    Raises: ValueError, whose message continues a sentence that begins with the file's name.
    """
    if data.startswith(_DER_STARTS):
        start = 2 + (data[1] & 0x7F)
        if start + int.from_bytes(data[2:start]) != len(data):  # OpenSSL would ignore the rest
            raise ValueError(_NOT_PEM)
        return [_block(CERTIFICATE, data)]
    # PEM is ASCII. Dropping all else reads every encoding, even in a file that was joined from several.
    text = _COMMENT.sub("", data.replace(b"\0", b"").decode("ascii", "ignore"))
    found = []
    for number, part in enumerate(text.split("-----BEGIN ")[1:], 1):
        if not (match := _BLOCK.match(part)):
            raise ValueError(f"is incomplete: PEM block {number} has no END line")
        if match[1].startswith("ENCRYPTED") or "Proc-Type:" in match[2]:
            raise ValueError("holds a key with a password; remove the password with `openssl pkey`")
        try:
            found.append(_block(match[1], base64.b64decode("".join(match[2].split()), validate=True)))
        except ValueError:
            raise ValueError(f"is damaged: PEM block {number} is not Base64") from None
    return found


def certificates(data: bytes) -> str:
    """Return the certificates in a file as PEM. Raises: ValueError, as `blocks` does, also if there is none."""
    import ssl

    found = blocks(data)
    text = "".join(block for label, block in found if label == CERTIFICATE)
    if not text:
        raise ValueError("holds no certificate in PEM format" + (f", but a {found[0][0]} block" if found else ""))
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=text)
    except ssl.SSLError:
        raise ValueError(_NOT_PEM if data.startswith(_DER_STARTS) else "holds a damaged certificate") from None
    return text


def private_key(data: bytes) -> str:
    """Return the private key in a file as PEM. Raises: ValueError, as `blocks` does, also if there is none."""
    for label, block in blocks(data):
        if label.endswith("PRIVATE KEY"):
            return block
    raise ValueError("holds no private key in PEM format")


def _block(label: str, der: bytes) -> tuple[str, str]:
    body = base64.b64encode(der).decode()
    lines = (body[start : start + _LINE_CHARS] for start in range(0, len(body), _LINE_CHARS))
    return label, "\n".join((f"-----BEGIN {label}-----", *lines, f"-----END {label}-----\n"))
