"""Applies and dumps state files."""

import json

import yaml

from tests.support.commands import command


def apply(server, buckets, *flags, **options):
    (file := server.data_dir.with_name("state.json")).write_text(json.dumps({"buckets": buckets}))
    return "".join(command(server, "admin", "apply", file, *flags, **options))


def dumped(server):
    return yaml.safe_load(command(server, "admin", "dump")[0])["buckets"]
