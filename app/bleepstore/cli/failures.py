"""Prints the error message of a failed command."""

from __future__ import annotations

import sys

from bleepstore.server.locks import DataLocked
from bleepstore.util.file_modes import with_user_advice


def tell(error: Exception, where: str = "") -> int:
    """Print an error on standard error, with the details meant for operators, and return exit code 1."""
    if isinstance(error, OSError):
        reason = f"{error.filename or 'input or output'}: {error.strerror or error}"
    elif isinstance(error, DataLocked):
        reason = f"{error}. Stop the server first."
    else:
        reason = reason_of(error)
    print(f"bleepstore: {where}{': ' if where else ''}{with_user_advice(reason)}", file=sys.stderr)
    return 1


def reason_of(error: Exception) -> str:
    return str(getattr(error, "advice", "") or getattr(error, "message", "") or error)
