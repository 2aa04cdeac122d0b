"""The `bleepstore` command. This package only parses, calls and prints, and only entry points import it.

`entry` runs a command, `commands` lists them all, and each has a module of its name with its flags.
"""

from bleepstore.cli.entry import main

__all__ = ["main"]
