"""Stored text stays text on a terminal, in a watch and in the headers of a response."""

from __future__ import annotations

import json

import pytest

from bleepstore.cli import main, tables
from tests.api.admin.conftest import user_with
from tests.api.s3.notified import listening

pytestmark = pytest.mark.full

TEXT = "é\x9b2J\x7f\x85\u2028\u202ez"  # XML can carry all of these
KEY = f"{TEXT}\x1b]0;title\x07\r\n\ndata: x"


def is_harmless(output):
    return output.replace("\n", "").isprintable()


def test_admin_commands_print_no_control_characters(admin, run, name):
    document = {
        "Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": f"arn:aws:s3:::b/{TEXT}"}],
    }
    key = user_with(admin, name).access_key
    assert admin.ask("PATCH", f"/admin/credentials/{key}", {"policy": document}).status == 200
    listed = run("keys", "list", "--json").out
    assert document in [each["policy"] for each in json.loads(listed)]
    for output in (listed, run("keys", "list").out, run("users", "show", KEY).err, tables.shown([KEY])):
        assert is_harmless(output)


def test_rule_ids_and_keys_break_no_preview_and_no_watch(administered, run, name, capsys):
    s3, rule = administered.client(), {"ID": f"{TEXT}\nx", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 9}}
    s3.create_bucket(Bucket=name)
    s3.put_bucket_lifecycle_configuration(Bucket=name, LifecycleConfiguration={"Rules": [rule]})
    with listening(administered, name) as watch:
        assert s3.put_object(Bucket=name, Key=KEY)["Expiration"].isprintable()
        (line,) = next(each for each in watch if b"eventName" in each).decode().splitlines()
    assert json.loads(line)["Records"][0]["s3"]["object"]["key"] == KEY
    assert main(["lifecycle", "preview", name]) == 0
    assert capsys.readouterr().out.strip().isprintable()
