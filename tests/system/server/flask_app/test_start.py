"""Mistakes in a program or an extension stop the start, with a message that names the cause."""

from __future__ import annotations

import pytest
import requests

from bleepstore import create_app
from bleepstore.config import ConfigError, load_config
from tests.support.servers import ServerDied


@pytest.fixture
def config(tmp_path):
    return lambda **more: load_config({"data_dir": str(tmp_path), **more}, {})


@pytest.mark.full
@pytest.mark.parametrize(
    "flags",
    [("-k", "sync"), ("-k", "gevent"), ("-c", "/dev/null", "-b", "unix:socket")],
    ids=["sync", "gevent", "without our settings"],
)
def test_another_worker_class_is_refused(embed, tmp_path, flags):
    with pytest.raises(ServerDied, match=r"cannot start with the worker class .* without --worker-class"):
        embed("", *flags)
    assert not (tmp_path / "data").exists()


@pytest.mark.ci
def test_middleware_around_one_of_two_applications_is_refused(embed):
    with pytest.raises(ServerDied, match="create_app was called 2 times"):
        embed("inner, other = app, create_app(load_config())\napp = lambda *arguments: inner(*arguments)")


@pytest.mark.ci
def test_a_plugin_does_not_replace_the_programs_module_app(embed, tmp_path):
    (tmp_path / "mine-1.dist-info").mkdir()
    (tmp_path / "mine-1.dist-info/METADATA").write_text("Metadata-Version: 2.1\nName: mine\nVersion: 1\n")
    (tmp_path / "mine-1.dist-info/entry_points.txt").write_text("[bleepstore.storage]\nmine = mine:Mine\n")
    (tmp_path / "mine.py").write_text(
        "from bleepstore.storage.local.backend import LocalStorage\nclass Mine(LocalStorage): ..."
    )
    code = "import sys\napp.get('/_own')(lambda: sys.modules['app'].__file__)"
    server = embed(code, module="app", settings={"storage.backend": "mine"})
    server.client().create_bucket(Bucket="photos")
    assert requests.get(f"{server.endpoint}/_own").text == str(tmp_path / "app.py")


def test_flasks_own_servers_are_refused(config):
    app = create_app(config())
    for serve in (app.run, lambda: app.test_client().get("/")):
        with pytest.raises(RuntimeError, match="only under Gunicorn"):
            serve()


def test_a_route_that_no_request_could_reach_is_refused(config):
    app = create_app(config())
    for path in ("/", "/hello", "/hello/_x", "/<name>", "/_<name>/x"):
        with pytest.raises(ValueError, match="could name a bucket"):
            app.add_url_rule(path, "own", str)
    for path in ("/metrics", "/_health", "/.bleepstore/mine"):
        with pytest.raises(ValueError, match="a path that BleepStore uses"):
            app.add_url_rule(path, "own", str)


@pytest.mark.parametrize(
    ("code", "message"),
    [
        (None, "FileNotFoundError"),
        ("x = 1", r"has no function init_app\(app\)"),
        ("def init_app(app):\n    app.blueprints['objects']", "line 2: KeyError: 'objects'"),
        ("def init_app(app):\n    return lambda *arguments: app(*arguments)", "must return nothing"),
        ("def init_app(app)", r"SyntaxError.*line 1"),
    ],
)
def test_a_broken_extension_is_named(config, tmp_path, code, message):
    if code is not None:
        (tmp_path / "mine.py").write_text(code)
    with pytest.raises(ConfigError, match=rf"server\.extension: .*mine\.py.*{message}"):
        create_app(config(**{"server.extension": str(tmp_path / "mine.py")}))


def test_the_application_offers_what_it_did_before_it_was_flasks(config):
    app = create_app(config())
    assert (app.console_port, app.lifecycle.store.region) == (None, "us-east-1")
