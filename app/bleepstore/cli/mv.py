"""`bleepstore mv`."""

from __future__ import annotations

import sys

from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import print_error
from bleepstore.bootstrap.store_factory import root
from bleepstore.cli.invocation import Commands, Invocation
from bleepstore.cli.reporting import Progress, counts
from bleepstore.config.kinds import ConfigError
from bleepstore.core.mode import Effect
from bleepstore.core.objects.rename_prefix import PrefixRenamer
from bleepstore.domain.errors import S3Error
from bleepstore.observe.terminal import printable


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("mv", run, text, "s3://BUCKET/SOURCE/ s3://BUCKET/DESTINATION/")
    parser.add_argument("source", metavar="SOURCE", help="the prefix to rename, as s3://BUCKET/PREFIX/")
    parser.add_argument("destination", metavar="DESTINATION", help="the new prefix, in the same bucket")
    parser.add_argument(
        "--overwrite", action="store_true", help="replace existing objects at the destination instead of keeping both"
    )


def run(invocation: Invocation) -> int:
    """Rename all objects under a prefix. Raises: ConfigError.

    Return 0 on success, or 1 if an object kept its old key or an error stopped the command.
    """
    config, source, target = invocation.config, invocation.options.source, invocation.options.destination
    (bucket, old), (other, new) = _location(source), _location(target)
    if bucket != other:
        raise ConfigError(f"{source} and {target} are in different buckets; mv renames objects within one")
    with opened(config, Effect.WRITE) as store:
        renamer = None
        try:
            renamer = PrefixRenamer(store, bucket, old, new, root(config).id, overwrites=invocation.options.overwrite)
            renamer.run(Progress())
        except S3Error as error:
            print_error(error, bucket)
            if renamer is not None and renamer.report.renamed:
                print(f"mv: stopped: {counts(renamer.report)}; run it again to continue", file=sys.stderr)
            return 1
    report = renamer.report
    for problem in report.problems:
        print(printable(problem))
    if report.kept:
        print("use --overwrite to replace objects that exist already", file=sys.stderr)
    print(f"mv: {counts(report)}")
    return 1 if report.kept else 0


def _location(text: str) -> tuple[str, str]:
    """Split s3://BUCKET/PREFIX/ or BUCKET/PREFIX/ into the bucket and the prefix. Raises: ConfigError."""
    bucket, slash, prefix = text.removeprefix("s3://").partition("/")
    if not bucket or not slash or (prefix and not prefix.endswith("/")):
        raise ConfigError(f"{text} is not a prefix; write s3://BUCKET/PREFIX/, with a slash at the end")
    return bucket, prefix
