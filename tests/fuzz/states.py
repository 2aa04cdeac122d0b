"""The fuzz target for state files. It opens none of the files and addresses that a state names."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Final

from bleepstore.admin.state_file import bodies
from bleepstore.admin.state_file.steps import steps_of
from bleepstore.config.kinds import ConfigError
from bleepstore.config.sources.file_formats import read_document
from bleepstore.config.sources.variables import Variables
from bleepstore.config.state_file import bucket_settings
from bleepstore.config.state_file.lines import line_of
from bleepstore.config.state_file.schema import Invalid, conformed
from bleepstore.domain.errors import S3Error
from bleepstore.util.syscalls import anonymous_file
from tests import ROOT

_EXAMPLE: Final = (ROOT / "tests/api/state/everything.yaml").read_bytes()
SEEDS: Final = (
    _EXAMPLE.partition(b"buckets:")[0],
    *(b"buckets:\n  - name: site\n" + line for line in _EXAMPLE.splitlines() if line[4:5].isalpha()),
    b'[[users]]\nname = "ann"\n[users.quota]\nmax_objects = 5\n',
    b'{"keys": [{"access_key": "a", "user": "b", "expires": "2030-01-01T00:00+01"}]}',
)
WORDS: Final = (
    *(b"&a ", b"*a", b"<<: ", b"? ", b"---\n", b"${", b":-", b"0x_", b"1:2", b".inf", b"0001-01-01", b"~", b"="),
    *(b"!!%s " % tag for tag in (b"binary", b"set", b"omap", b"int", b"float", b"bool", b"timestamp", b"map")),
)


def read_state(data: bytes) -> bool:
    """Return whether the bytes are a valid state, first for the command and then, as JSON, for the server."""
    with suppress(S3Error):
        bodies.state_of(bodies.fields_of(b'{"state": %s}' % data).mapping("state") or {})
    with anonymous_file("state") as file:
        file.write(data)
        file.flush()
        path = f"/dev/fd/{file.fileno()}"
        try:
            state = conformed(read_document(path), Variables({"HOOK": "a"}).expand_text)
            steps = steps_of(conformed(json.loads(json.dumps(state))), prunes=True)
        except ConfigError:
            return False
        except Invalid as error:
            line_of(path, error.location)
            return False
    for step in steps:
        if step.at[0] == "buckets" and step.action in bucket_settings.SETTINGS and isinstance(step.value, dict):
            with suppress(ValueError):
                bucket_settings.document(step.action, step.value, "owner")
    return True
