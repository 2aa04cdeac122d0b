"""Describes a rewind, fork, discard or restore that has ended."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from bleepstore.cli import tables
from bleepstore.cli.admin.waiting import Report
from bleepstore.observe.terminal import printable
from bleepstore.util.sizes import binary_size

CommandLine = Callable[..., str]  # completes the words that follow `bleepstore admin`

_CHANGES: Final = {
    "restored": "restored to an earlier version",
    "undeleted": "undeleted",
    "copied": "copied",
    "deleted": "deleted",
}
_OTHERS: Final = {
    "kept": "kept, although absent at that time",
    "concurrent": "left alone, because a client wrote there during the job",
    "denied": "denied to you",
    "exists": "skipped, because another object is there by now",
    "was_deleted": "left deleted, because a delete marker came before the loss",
    "in_history": "skipped, because the bucket still has that version as an old one",
    "earlier": "left out, because an earlier bucket of this name lost them",
    "private": "skipped, because the public could read what may have been private",
    "appended": "left alone, because an append has replaced the state of that time",
    "table": "of Iceberg's catalogue, which would still refer to the source",
    "unchanged": "unchanged",
}
_REPEATED_FLAGS: Final = ("overwrite", "earlier", "publish", "skip_denied")
_REMEDIES: Final = {
    "exists": "To replace the objects that are there by now, add --overwrite.",
    "was_deleted": "To bring back a key that is left deleted, give a --since between its last write and its delete "
    "marker. `bleepstore admin trash list --json` shows both times as modified.",
    "in_history": "To make the old versions current again, use `bleepstore admin buckets rewind`.",
    "earlier": "To include the entries of earlier buckets, add --earlier.",
    "private": "To bring back a skipped key for everybody to read, name it with --key or --prefix, and add --publish.",
}


def describe(job: Report, command: CommandLine) -> str:
    counts = job["counts"]
    head = {"job": f"{job['id']}, {kind_of(job)}, {state_of(job)}", "bucket": job["bucket"]}
    keys = {"key": repr(job["key"])} if job.get("key") else {"prefix": job["prefix"] and repr(job["prefix"])}
    if job["kind"] == "restore":
        head |= {"into": job["target"], **keys, "since": job["time"]}
    elif job["kind"] != "discard":
        head |= {"fork": job["target"], **keys, "as_of": job["time"] or job["began"]}
    if counts["size_bytes"]:
        sizes = {"shared": counts["size_bytes"] - counts["inline_bytes"], "really copied": counts["inline_bytes"]}
        verb = "would be " if job["total"] is None else ""
        head["bytes"] = [f"{binary_size(size_bytes)} {verb}{how}" for how, size_bytes in sizes.items() if size_bytes]
    parts = (tables.record(head).splitlines(), _counts(job), _conclusion(job, command))
    return "\n\n".join(filter(None, ("\n".join(map(printable, lines)) for lines in parts)))


def kind_of(job: Report) -> str:
    return f"{job['kind']}{' (dry run)' if job['dry_run'] else ''}"


def state_of(job: Report) -> str:
    return "cancelled" if job["cancelled"] and job["state"] == "failed" else str(job["state"])


def _counts(job: Report) -> Iterator[str]:
    meanings = _CHANGES | _OTHERS | ({"unchanged": "absent at that time"} if job["kind"] == "fork" else {})
    for outcome, meaning in meanings.items():
        if count := job["counts"].get(outcome):  # a node that is not upgraded yet knows fewer outcomes
            verb = "would be " if job["total"] is None and outcome in _CHANGES else ""
            yield f"{count:,} {'key' if count == 1 else 'keys'} {verb}{meaning}"
            examples = [each for each in job["examples"] if each["outcome"] == outcome]
            yield from (f"  {each['key']}{': ' if each['reason'] else ''}{each['reason']}" for each in examples)
            if 0 < len(examples) < count:
                yield "  …"


def _conclusion(job: Report, command: CommandLine) -> Iterator[str]:
    is_done, bucket, target = job["state"] == "done", job["bucket"], job["target"]
    if job["kind"] == "restore":
        yield from _after_restore(job, command)
    elif job["total"] is None:
        yield "Nothing was changed."
    elif job["kind"] == "rewind":
        yield from _after_rewind(job, command)
    elif not is_done:
        yield f"If {target} is left as an unfinished fork, delete it with: {command('buckets', 'discard', target)}"
    elif job["kind"] == "discard":
        yield f"The bucket {bucket} is gone."
    else:
        yield f"Only its creator ({job['by']}) and root can read {target}. To share it, replace its bucket policy."
        if job["read_only"]:
            yield f"It was created frozen. To allow writes and its deletion, run: {command('buckets', 'thaw', target)}"


def _after_rewind(job: Report, command: CommandLine) -> Iterator[str]:
    counts = job["counts"]
    if counts["kept"] and not (job["delete"] or counts.get("private") or counts.get("appended")):
        yield "To delete the kept keys too, add --delete."
    if counts.get("private"):
        yield _REMEDIES["private"]
    if job["state"] != "done":
        yield f"The bucket may be partly rewound. To complete the rewind, run it again with --to {job['time']}."
    elif not any(counts[each] for each in _CHANGES):
        yield "Nothing was changed."
        return
    wanted = {
        f"--key={job.get('key')}": job.get("key"),
        f"--prefix={job['prefix']}": job["prefix"],
        "--delete": counts["undeleted"] or job["state"] != "done",  # then the counts may lack the last batch
        "--skip-denied": job["skip_denied"],
        "--publish": job.get("publish"),
    }
    yield f"To undo the rewind, and also all later writes{'' if wanted['--delete'] else ' except new keys'}, run:"
    yield f"  {command('buckets', 'rewind', job['bucket'], '--to', job['began'], *filter(wanted.get, wanted))}"


def _after_restore(job: Report, command: CommandLine) -> Iterator[str]:
    counts, target, is_done = job["counts"], job["target"] or job["bucket"], job["state"] == "done"
    yield from (text for outcome, text in _REMEDIES.items() if counts.get(outcome) and not job["obstacles"])
    if job["total"] is None:
        if job["creates_bucket"] and not job["obstacles"]:
            yield f"The bucket {target} would be created."
        yield "Nothing was changed."
        return
    if job["creates_bucket"] and (is_done or counts["keys"]):
        if job["target"]:
            yield f"The bucket {target} was created. Only its creator ({job['by']}) and root can read it."
            yield "To share it, replace its bucket policy."
        else:
            yield f"The bucket {target} was created again, with its trash on and a policy that admits only root."
    elif is_done and not any(counts[each] for each in _CHANGES):
        yield "Nothing was changed."
    if not is_done:
        values = {"since": job["time"], "key": job.get("key"), "prefix": job["prefix"], "into": job["target"]}
        flags = [f"--{name}={value}" for name, value in values.items() if value]
        flags += [f"--{name.replace('_', '-')}" for name in _REPEATED_FLAGS if job.get(name)]
        yield "Some keys may have been restored. To restore the others, run:"
        yield f"  {command('trash', 'restore', job['bucket'], *flags)}"
