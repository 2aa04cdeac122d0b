"""The entry point of `bleepstore`: it parses the command line, loads the configuration, and runs the command.

Exit codes: 0 for success, 1 if the command failed or found problems, 2 for a usage or configuration error.
"""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence

from bleepstore.cli.commands import parse
from bleepstore.cli.invocation import INTERRUPTED, OK, PROBLEMS, USAGE, Command, Invocation, with_command
from bleepstore.cli.settings import overrides
from bleepstore.config import ConfigError
from bleepstore.domain.errors import S3Error
from bleepstore.minio.gateway import advice
from bleepstore.minio.launch import CommandLaunch, Launch
from bleepstore.observe.terminal import notify
from bleepstore.util import lean_modules
from bleepstore.util.file_modes import with_user_advice
from bleepstore.util.lazy_import import import_later
from bleepstore.util.syscalls import skip_c_exit_handlers

# shutil and hmac load the first four libraries only to learn that they exist. Only tags and annotations need the last.
DEFERRED_IMPORTS = ("bz2", "lzma", "compression.zstd", "_hmac", "unicodedata")


def main(arguments: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code. Without `arguments`, the command is the whole process."""
    try:
        return _main(with_command(sys.argv[1:] if arguments is None else list(arguments)))
    finally:
        if arguments is None and "_ssl" in sys.modules:
            skip_c_exit_handlers()


def _main(arguments: list[str]) -> int:
    if arguments[:1] in (["serve"], ["server"]):
        for name in DEFERRED_IMPORTS:
            import_later(name)
        # argparse looks for translations of its messages, which loads `locale` and its tables of 0.5 MB.
        vars(argparse).update(_=str)
        lean_modules.enable()
    if arguments[:1] == ["gateway"]:
        notify(advice(arguments[1:]))
        return USAGE
    options = parse(arguments)
    if "prints" in options:
        print(options.prints(options))
        return OK
    try:
        return _run(options, arguments)
    except ConfigError as error:
        notify(with_user_advice(str(error)))
        return USAGE
    except S3Error as error:
        from bleepstore.bootstrap.failures import print_error

        return print_error(error)
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        # The consumer closed the pipe, as `head` does. Closing stderr suppresses Python's own message about it.
        sys.stderr.close()
        return PROBLEMS


def _run(options: argparse.Namespace, arguments: list[str]) -> int:
    """Load the configuration, drop root's privileges in the image, and run the command. Raises: ConfigError."""
    launch: Launch
    if "launch" in options:
        launch = options.launch(options, arguments)
    else:
        launch = CommandLaunch(arguments, overrides(options), options.config, uses_data="needs_no_data" not in options)
    if os.geteuid() == 0 and (run_as := os.environ.get("BLEEPSTORE_RUN_AS")):
        from bleepstore.cli.privileges import load_and_drop

        directory, prepares = launch.store_directory()
        loaded = load_and_drop(run_as, launch.read, directory, launch.arguments, uses_data=prepares)
    else:
        loaded = launch.read()
    config, sources = launch.finish(*loaded)
    command: Command = options.command
    return command(Invocation(options, config, sources, launch.reread))
