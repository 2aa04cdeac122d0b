"""`make docs`: regenerate the reference, and build the site in build/site."""

from __future__ import annotations

import argparse
import shutil
import sys

from docs.site import ROOT, reference

SITE = ROOT / "build/site"


def main() -> int:
    parser = argparse.ArgumentParser("python -m docs.site", description=__doc__)
    parser.add_argument("--reference-only", action="store_true", help="do not build the site")
    options = parser.parse_args()
    reference.write()
    if options.reference_only:
        return 0
    from docs.site.build import build

    sys.stderr.write("Building the site …\n")
    shutil.rmtree(SITE, ignore_errors=True)
    if warnings := build(ROOT, SITE):
        sys.stderr.write("\n".join(warnings) + "\n")
        return 1
    sys.stdout.write(f"Open {(SITE / 'index.html').as_uri()}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
