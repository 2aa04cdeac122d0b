"""The login in a URL appears nowhere, whichever setting has it."""

from __future__ import annotations

import io
import json
import logging

import pytest

from bleepstore.bootstrap.failures import reason_of
from bleepstore.cli import main
from bleepstore.cli.config_show import as_yaml
from bleepstore.config import Config, ConfigError, load_config
from bleepstore.config.display import shown
from bleepstore.config.kinds import fill, walk
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.values.targets import TYPES, TargetSettings
from bleepstore.events.targets.base import Unreachable
from bleepstore.observe.logging import EventHandler
from bleepstore.util.logins import masked, masked_in

LOGINS = ("ann:hidden", "hidden", "ann:hidden/?#@hidden", "ann:[hidden] hidden", f"ann:{'hidden' * 20}")
URLS = [f"https://{login}@host.test:9000/path" for login in LOGINS]


@pytest.mark.parametrize("url", [URLS[0], *(pytest.param(each, marks=pytest.mark.full) for each in URLS[1:])])
def test_no_setting_shows_a_login_whether_it_is_accepted_or_rejected(url):
    def outcome(setting):
        try:
            value = setting.kind.parse(url)
        except ValueError as error:
            return str(ConfigError(str(error)))
        accepted[setting.path] = value
        return ""

    accepted = {}
    settings = [each for each in walk(Config()) if may_be_url(each)]
    assert [each.path for each in settings if "hidden" in outcome(each)] == []
    assert "observability.traces_endpoint_url" in accepted or url != URLS[0]
    assert [each.path for each in shown(fill(Config(), accepted), {}) if "hidden" in str(each.value)] == []
    for name, kind in TYPES.items():
        assert "hidden" not in str(TargetSettings("a", name, tuple((each, url) for each in kind.options)).described())


def may_be_url(setting):
    """Paths and lists of buckets are taken apart before they are shown."""
    return not isinstance(setting.kind, FilePath) and setting.path != "server.default_buckets"


def test_named_backend_is_masked_and_the_mask_is_no_login():
    backends = {"far": {"backend": "aws", "aws": {"bucket": "far", "endpoint_url": URLS[0]}}}
    text = as_yaml(shown(load_config({"storage.backends": json.dumps(backends)}, {}), {}))
    assert ("hidden" in text, "https://********@host.test:9000/path" in text) == (False, True)
    with pytest.raises(ConfigError, match="is the mask"):
        load_config({"observability.traces_endpoint_url": masked(URLS[0])}, {})


def test_urls_that_reach_clients_have_no_login():
    server = load_config({"server.public_url": URLS[0], "server.console_url": URLS[1]}, {}).server
    assert server.public_url == server.console_url == "https://host.test:9000/path"


@pytest.mark.parametrize("url", URLS)
def test_logs_and_errors_mask_a_login(url):
    error, log = OSError(f'cannot reach "{url}"'), io.BytesIO()
    fields = {"levelname": "ERROR", "msg": str(error), "url": url, "exc_info": (OSError, error, None)}
    EventHandler("json", log).emit(logging.makeLogRecord(fields))
    text = log.getvalue().decode() + Unreachable("down", error).reason + reason_of(error)
    assert ("hidden" in text, text.count("host.test:9000")) == (False, 5)


@pytest.mark.full
@pytest.mark.parametrize(
    ("engine", "url"), [("redis", ""), ("redis", "ann:hidden@host"), ("postgres", "ann:hidden@host")]
)
def test_advice_on_a_database_url_still_shows_how_to_write_a_password(engine, url, tmp_path, capsys):
    flags = ["--data-dir", str(tmp_path), "--metadata.engine", engine, f"--metadata.{engine}.url", url]
    assert main(["config", "check", *flags]) == 2
    message = capsys.readouterr().err
    assert (":password@" in message, "hidden" in message) == (True, False)


def test_other_text_with_an_at_sign_is_unchanged():
    for text in ("ann@example.com", "s3://bucket/ann@example.com", "/data/a:b@c"):
        assert masked(text) == text
    text = "http://host:9000/bucket/a@b and http://host: refused ann@example.com"
    assert masked_in(text) == text
