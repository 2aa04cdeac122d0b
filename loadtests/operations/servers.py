"""Start the servers with what the table's operations need: a master key, and an OpenID provider on this machine."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from pathlib import Path

from loadtests.operations.templates import Caller
from loadtests.support import by_name
from loadtests.support.network import Network
from loadtests.support.setups import Setup
from tests.api.iam.openid_provider import CLIENT, CONFIGURATION, OpenIdProvider

# MinIO, too, removes deleted data only later. The removal would be charged to whichever operation came next.
NO_SWEEP = {"BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "3600"}


@contextmanager
def running(
    names: Sequence[str], directory: Path, setup: Setup, checkouts: Sequence[Path] = (), flags: Sequence[str] = ()
) -> Iterator[list[Caller]]:
    """Yield a caller for each of the named servers. Raises: PeerFailed, StageFailed."""
    with ExitStack() as stack:
        links = Network(stack, delayed=setup.latency) if setup.nodes else None
        provider = stack.enter_context(closing(OpenIdProvider()))
        openid = {} if setup.nodes else {"CONFIG_URL": provider.url + CONFIGURATION, "CLIENT_ID": CLIENT}
        callers = []
        for name in names:
            prefix = "MINIO_IDENTITY_OPENID_" if name == "minio" else "BLEEPSTORE_AUTH_OPENID_"
            environ = NO_SWEEP | {prefix + key: value for key, value in openid.items()}
            server = by_name.running(name, directory, replace(setup, key=True), links, checkouts, flags, environ)
            callers.append(Caller(stack.enter_context(server), provider.token(policy="readonly")))
        yield callers
