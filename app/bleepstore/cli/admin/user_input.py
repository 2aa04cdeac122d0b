"""Reads input for `bleepstore admin`: expiry times, policy files and secrets.

Secrets are read from standard input, because they must not appear on the command line.
"""

from __future__ import annotations

import argparse
import json
import re
import sys
import time
from getpass import getpass
from typing import Any, Final

from bleepstore.cli.spellings import duration_s
from bleepstore.config import ConfigError
from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.domain.policy import spelling
from bleepstore.util.text_files import SECRET_MAX_BYTES, decoded, read_bytes, text_stream

FILE_MAX_BYTES: Final = 256 << 10
NEVER: Final = ""
DURATION_MAX_S: Final = 1_000_000 * 604_800  # a million weeks; much later dates cannot be formatted
_DAY = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}", re.ASCII)


def expiry(text: str) -> str:
    """Parse an expiry time into an ISO 8601 timestamp, or into NEVER for "never". Raises: ArgumentTypeError.

    Accepts a duration ("90d"), a timestamp, or a date ("2030-12-31"), which means the end of that day in UTC.
    A duration needs its unit here, because a bare number could be meant as days or as a year.
    """
    if text == "never":
        return NEVER
    if (lifetime_s := duration_s(text)) is not None and lifetime_s < DURATION_MAX_S:
        return iso_date(int(time.time() + lifetime_s) * 1000)
    moment_s = parse_date(f"{text}T23:59:59Z" if _DAY.fullmatch(text) else text)
    if moment_s is None:
        raise argparse.ArgumentTypeError(f"expected 90d, 12h, 30m, a date such as 2030-12-31, or never, not {text}")
    return iso_date(moment_s * 1000)


def read_file(path: str) -> bytes:
    """Return the content of a file, or of standard input for "-". Raises: ConfigError."""
    try:
        content = sys.stdin.buffer.read(FILE_MAX_BYTES + 1) if path == "-" else read_bytes(path, FILE_MAX_BYTES)
    except OSError as error:
        raise ConfigError(f"cannot read {path}: {error.strerror}") from None
    if len(content) > FILE_MAX_BYTES:
        raise ConfigError(f"{path}: a policy has at most {FILE_MAX_BYTES} bytes")
    return content


def policy_of(path: str) -> Any:
    """Return the policy in a JSON file. Raises: ConfigError."""
    try:
        return json.loads(decoded(read_file(path)))
    except (ValueError, RecursionError) as error:
        raise ConfigError(f"{path} is not JSON: {error}") from None


def warn_of_misspellings(policies: object) -> None:
    """Print a warning for each unknown action or condition key in policies that the server has accepted."""
    for warning in spelling.warnings(policies):
        print(f"bleepstore: warning: {warning}", file=sys.stderr)


def secret_from_stdin() -> str:
    """Return the first non-empty line of standard input, without echo on a terminal. Raises: ConfigError.

    Surrounding blanks are dropped: Windows' `echo SECRET | …` adds one.
    """
    if sys.stdin.isatty():
        secret = getpass("Secret key: ")
    else:
        secret = _first_line()
    if not secret.strip():
        raise ConfigError("--secret-stdin: standard input is empty")
    return secret.strip()


def _first_line() -> str:
    """Read the first non-blank line without waiting for EOF, which `docker exec -i` may never send.

    Raises: ConfigError.
    """
    stream, left = text_stream(sys.stdin.buffer), SECRET_MAX_BYTES
    try:
        while (line := stream.readline(left)).isspace():
            left -= len(line)
    except UnicodeError:
        raise ConfigError("--secret-stdin: standard input is not text; send it as UTF-8") from None
    finally:
        stream.detach()
    return line
