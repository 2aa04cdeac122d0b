"""Runs `mc` for the script container/mc."""

from __future__ import annotations

import sys

from bleepstore.minio.mc.commands import main

if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
