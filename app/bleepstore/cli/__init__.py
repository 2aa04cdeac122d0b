"""The `bleepstore` command. The module `commands` defines the parser and imports each subcommand only when it runs.

This package may import `core` and the layers below it. It may also import `bootstrap` to build a store, and `server` to
start a server.
"""

from bleepstore.cli.commands import main

__all__ = ["main"]
