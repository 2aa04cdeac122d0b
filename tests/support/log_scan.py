"""S-14: scans logs for secrets. The log of every test server is scanned when the server stops."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from bleepstore.config import DEFAULT_SECRET_KEY

PIECE_BYTES = 1 << 20
OVERLAP_BYTES = 512  # longer than any string that is searched for

# Matches V2 and V4 signatures in URLs and headers, tokens, and credentials in header form.
_PATTERNS = re.compile(
    rb"[Ss]ignature=[0-9a-f]{64}|AWSAccessKeyId=[^ &]+&(?:[^ ]*&)?Signature=(?!X{8})|Authorization: |(?i:bearer) [\w.~+/-]{8,}"
    rb"|X-Amz-Security-Token=(?!X{8})[^ &]"
)
# Clients choose object keys, so a key can look like any of the patterns, and fuzzed keys do. Keys are therefore
# excluded from the pattern search, but are still searched for the server's secrets.
_KEYS = re.compile(rb'\bkey(?:="(?:[^"\\\n]|\\.)*"|=[^ \n]*|": "(?:[^"\\\n]|\\.)*")')


def secrets_in(environ: Mapping[str, str]) -> list[str]:
    """Return the secrets in the environment that a server was started with. The default one is public."""
    found = [value for name, value in environ.items() if name.endswith(("SECRET_KEY", "ROOT_PASSWORD", "_TOKEN"))]
    for name in ("BLEEPSTORE_AUTH_USERS",):
        users = json.loads(environ.get(name) or "[]")
        found += [user["secret_key"] for user in users if isinstance(user, dict) and "secret_key" in user]
    return [secret for secret in found if len(secret) >= 8 and secret != DEFAULT_SECRET_KEY]


def leaks(path: Path, secrets: Iterable[str], begin: int = 0) -> tuple[list[str], int]:
    """Return the log excerpts from byte `begin` onwards that leak a secret, and the length of the log."""
    secret_patterns = [re.compile(re.escape(secret.encode())) for secret in secrets]
    found: list[str] = []
    at = max(0, begin - OVERLAP_BYTES)
    with open(path, "rb") as log:
        log.seek(at)
        rest = b""
        while piece := log.read(PIECE_BYTES):
            text = rest + piece
            found += [_line(text, match) for pattern in secret_patterns if (match := pattern.search(text))]
            without_keys = _KEYS.sub(b"", text)
            if match := _PATTERNS.search(without_keys):
                found.append(_line(without_keys, match))
            rest = text[-OVERLAP_BYTES:]
            at += len(piece)
    return found, at


def _line(text: bytes, match: re.Match[bytes]) -> str:
    line = text[text.rfind(b"\n", 0, match.start()) + 1 :].split(b"\n", 1)[0]
    return line[:400].decode(errors="replace")
