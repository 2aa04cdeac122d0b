"""The parts of Google's SDK that the backend uses, imported without gRPC.

The SDK loads grpcio whenever it is installed, which costs 9 MB, although the backend speaks only HTTP.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec

__all__ = ["GoogleAPICallError", "PreconditionFailed", "from_http_response", "storage"]


@contextmanager
def _grpc_hidden() -> Iterator[None]:
    # Google's gRPC clients require grpc_status. If it is installed, a plug-in may use one, and needs the whole SDK.
    if "grpc" in sys.modules or find_spec("grpc_status"):
        yield
        return
    sys.modules["grpc"] = None  # type: ignore[assignment]  # makes `import grpc` raise ImportError
    try:
        yield
    finally:
        del sys.modules["grpc"]


with _grpc_hidden():
    from google.api_core.exceptions import GoogleAPICallError, PreconditionFailed, from_http_response
    from google.cloud import storage
