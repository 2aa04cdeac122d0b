"""The `bleepstore` command. `commands` defines the parser and imports each command only when it runs.

May import `core` and everything below it, `bootstrap` to build a store, and `server` to start one.
"""

from bleepstore.cli.commands import main

__all__ = ["main"]
