"""Runs the methods of blocking metadata engines in native threads, so that they do not block gevent's event loop.

See invariant I8 in app/DESIGN.md.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextvars import copy_context
from functools import partial, wraps
from inspect import isfunction
from typing import Any, Final

from bleepstore.metadata.base import MetadataStore
from bleepstore.runtime import Threads

THREADS_MAX: Final = 32  # per process; further calls wait for a free thread
WAIT_MAX_S: Final = 10.0
# Concurrent writes per S3 request. The limit leaves threads for other requests, and keeps a request's writes from
# waiting for each other.
WRITES_AT_ONCE: Final = 16

# These methods run in the caller's thread. Each either never blocks, or is only called outside the hub or before the
# hub starts.
_DIRECT: Final = frozenset(
    {
        "close",
        "identities_generation",
        "known",
        "look_up_at_once",
        "migrate",
        "open",
        "open_existing",
        "restore",
        "settle",
        "standing_aside",
        "trouble",
    }
)


def in_threads[S: type[MetadataStore]](*, except_for: Collection[str] = ()) -> Callable[[S], S]:
    """Return a class decorator that makes a metadata engine's public methods run in a dedicated thread pool.

    Two kinds of method are not wrapped:

     * The methods named in `except_for`.
     * Default implementations inherited from `MetadataStore`. These only call the engine's own methods (sometimes
       concurrently), and each such call already goes through the pool.

    A wrapped method uses the pool only when it is called from the thread of gevent's event loop. In any other native
    thread, it runs directly.
    """

    def decorated(engine: S) -> S:
        threads = Threads(THREADS_MAX, WAIT_MAX_S)
        engine.writes_at_once = WRITES_AT_ONCE
        for name in dir(MetadataStore):
            method = getattr(engine, name)
            is_own = isfunction(method) and method is not getattr(MetadataStore, name)
            if is_own and name[0] != "_" and name not in _DIRECT and name not in except_for:
                setattr(engine, name, _offloaded(threads, method))
        return engine

    return decorated


def _offloaded(threads: Threads, method: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(method)
    def offloaded(*args: Any, **named: Any) -> Any:
        return threads.offload(copy_context().run, partial(method, *args, **named))  # see features/consistency.py

    return offloaded
