"""`bleepstore reset-identity-key`: brings a store back into service when the passphrase of its identity key is lost."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from typing import Final

from bleepstore.bootstrap.command_store import unopened
from bleepstore.bootstrap.failures import print_error, reason_in
from bleepstore.cli.invocation import OK, Commands, Invocation
from bleepstore.cli.spellings import add_dry_run
from bleepstore.config import ConfigError
from bleepstore.core.iterate import bucket_names
from bleepstore.core.store import Store
from bleepstore.domain.config.names import REMOTE_TARGETS
from bleepstore.domain.errors import S3Error
from bleepstore.domain.identities import AccessKey
from bleepstore.metadata import properties
from bleepstore.observe.terminal import printable_lines
from bleepstore.runtime.data_lock import DataLock, DataLocked

LOCK_WAIT_MS: Final = 10_000  # a server that is restarted again and again holds the lock during each attempt
_KEPT: Final = (
    "Objects, buckets, users and policies stay, and nothing is deleted. If you find the old secret, start once with it "
    "in auth.former_identity_key, and everything that you have not replaced works again."
)
_FOUND: Final = (
    "This configuration opens an earlier identity key. The keys, targets and sessions from that key's time work after "
    "this reset, so the list applies only to the others."
)


def add_command(commands: Commands, text: str) -> None:
    add_dry_run(commands.add("reset-identity-key", run, text), "only show what would stop working")


def run(invocation: Invocation) -> int:
    config, is_dry = invocation.config, invocation.options.dry_run
    store = unopened(config, is_command=False)
    try:
        with ExitStack() as stack:
            store.metadata.open()
            stack.callback(store.metadata.close)
            if not (store.identities().key.is_lost()):
                print("Nothing was changed, because the identity key does not keep this configuration from starting.")
                return OK
            is_found = any(store.identities().key.open_retired())
            losses = list(_losses(store))
            if not is_dry:
                if config.data_dir is not None:  # a server that runs has the right secret, so this command has not
                    stack.enter_context(DataLock(config.data_dir).exclusive(LOCK_WAIT_MS))
                store.identities().key.reset()
    except S3Error as error:
        raise ConfigError(reason_in(config, error)) from error
    except (DataLocked, OSError) as error:
        return print_error(error)
    print("These would stop working:" if is_dry else "The server can start now. These have stopped working:")
    print(*(printable_lines(f"  {each}") for each in losses), _KEPT, sep="\n")
    if is_found:
        print(_FOUND)
    return OK


def _losses(store: Store) -> Iterator[str]:
    yield "temporary credentials, and the console's logins and shared links"
    for key in store.identities().all(AccessKey):
        if not store.identities().key.can_unseal(key.sealed, key.name):
            yield f"the access key {key.name} of {key.user}: set its secret again, unless a state file does so"
    for name in bucket_names(store.metadata):
        if store.metadata.bucket(name).documents.get(REMOTE_TARGETS):
            yield f"the replication targets of the bucket {name}: register them again"
    if properties.TARGETS.text(store.metadata):
        yield "stored notification targets: apply the state file, or run `mc admin config set`, again"
