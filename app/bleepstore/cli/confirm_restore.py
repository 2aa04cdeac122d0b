"""`bleepstore confirm-restore`, and the notice with which `restore`, `import` and `tier rebuild` name it."""

from __future__ import annotations

import shlex
from argparse import Namespace
from contextlib import ExitStack

from bleepstore.bootstrap.command_store import exclusive_use, require_servers_settings, unopened
from bleepstore.bootstrap.failures import print_error, reason_in
from bleepstore.bootstrap.store_factory import check_tiered
from bleepstore.cli.invocation import OK, Commands, Invocation
from bleepstore.config import ConfigError
from bleepstore.config.paths.description import describe_locations
from bleepstore.core import restore_hold
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import S3Error
from bleepstore.runtime.data_lock import DataLocked


def add_command(commands: Commands, text: str) -> None:
    commands.add("confirm-restore", run, text).set_defaults(is_anonymous=True)


def run(invocation: Invocation) -> int:
    """Open only the metadata, because the storage of an imported or rebuilt store is unusable until its first start."""
    config = invocation.config
    if config.metadata.engine == "memory":
        raise ConfigError("metadata.engine: memory cannot hold a restored store; use the server's configuration")
    require_servers_settings(config)
    store = unopened(config, is_command=True)
    try:
        with ExitStack() as stack:
            if not store.metadata.shared:
                stack.enter_context(exclusive_use(config))
            store.metadata.open()
            stack.callback(store.metadata.close)
            check_tiered(config, store)
            was_held = restore_hold.confirm(store.metadata)
            refusal = store.mode.refusal(Effect.CHANGE)
    except S3Error as error:
        raise ConfigError(reason_in(config, error)) from error
    except (DataLocked, OSError) as error:
        return print_error(error)
    done = "replication, events and scheduled backups are released"
    if refusal:
        done = f"the store is confirmed, but still sends nothing. {refusal}"
    outcome = done if was_held else "nothing was changed, because this store needs no confirmation"
    print(f"confirm-restore: {describe_locations(config)['metadata']}: {outcome}")
    return OK


def announce(name: str, options: Namespace) -> None:
    """Tell the user of the command `name` how to end the hold on the store that its `options` select."""
    flags = {"--config": options.config, "--data-dir": options.data_dir}
    where = "".join(f" {flag} {shlex.quote(value)}" for flag, value in flags.items() if value)
    print(
        f"{name}: replication, events and scheduled backups wait, in case the original store still runs. If this store "
        f"replaces it, run `{restore_hold.COMMAND}{where}` with the same settings."
    )
