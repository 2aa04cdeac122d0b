"""The settings that `server http://node{1...4}/data{1...2}` implies. tests/system/cluster/test_minio_urls.py runs nodes."""

from __future__ import annotations

import json
import socket
from functools import partial

import pytest

from bleepstore.cluster.greetings import derived_secret
from bleepstore.config import ConfigError, load_config, load_with_sources
from bleepstore.config.minio import options as minio
from bleepstore.minio.distributed import own_node, settings, urls
from bleepstore.minio.distributed.urls import Endpoint

KEYS = {"MINIO_ROOT_USER": "admin", "MINIO_ROOT_PASSWORD": "a-password-of-a-test"}
SECRET = {"BLEEPSTORE_CLUSTER_SECRET": "s" * 32}


@pytest.fixture
def load(tmp_path):
    def of_second_node(scheme="http", **environ):
        implied = settings.FromUrls([f"{scheme}://n{{1...4}}{tmp_path}/d{{1...2}}"], minio.VOLUMES)
        environ = KEYS | {"BLEEPSTORE_CLUSTER_NODE_ID": "n2", "BLEEPSTORE_DATA_DIR": str(tmp_path)} | environ
        return load_with_sources({}, environ, defaults=minio.DEFAULTS, implied=implied)[0]

    return of_second_node


@pytest.fixture
def dns(monkeypatch):
    """Replace the system's resolver with a table, in which each name has the answers to successive queries."""
    table = {}

    def resolve(host, *_, **__):
        if address := (table.get(host) or [None]).pop(0):
            return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, 0))]
        raise socket.gaierror

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setattr(own_node, "RESOLVE_EVERY_S", 0)
    return table


def test_ranges_lists_and_pools_give_each_node_its_drives():
    given = ["http://N{09...10}.example.:9001/d{1...2}/", "http://[::1]/a", "http://[::1]:9000//b"]
    assert urls.parse(given, 9000) == {
        ("n09.example", 9001): ["/d1", "/d2"],
        ("n10.example", 9001): ["/d1", "/d2"],
        ("::1", 9000): ["/a", "/b"],
    }


@pytest.mark.parametrize(
    ("given", "cause"),
    [
        ("http://n{1...4}/d /d", "only directories"),
        ("http://n{1...4}/d https://m/d", "only https://"),
        ("http://n{1..4}/d", "three dots"),
        ("http://n{a...d}/d", "expected http://HOST"),
        ("http://n{1...4}", "expected http://HOST"),
        ("http://n{1...4}//", "expected http://HOST"),
        ("http://n{1...4}:70000/d", "expected http://HOST"),
        ("http://me:hidden@n{1..4}/d", "must not contain a user or a password$"),
        ("http://n{1...4}/d http://n4:9000/d", "listed twice"),
        ("http://n{1...2}/d{1...4}", "needs 3 nodes"),
        ("http://n{1...999999999}/d", "at most 64 nodes"),
        ("http://n:900{1...4}/d", "cannot both use /d"),
        ("http://n:9000/a http://n:9100/b http://n:9300/c", "would need the port 9300"),
        ("http://n{1...3}:65500/d", "would need the port 65800"),
    ],
)
def test_a_mistake_in_the_urls_is_named(given, cause):
    with pytest.raises(ConfigError, match=cause):
        urls.peer_addresses(list(urls.parse(given.split(), 9000)), 0)


def test_ids_and_ports_depend_only_on_the_nodes_own_url():
    nodes = [Endpoint("n", 9000), Endpoint("n", 9001), Endpoint("::1", 9010)]
    assert [each.node_id for each in nodes] == ["n", "n-9001", "__1-9010"]
    assert urls.peer_addresses(nodes, 0) == ["n:9300", "n:9303", "[::1]:9330"]
    first, second = (Endpoint(f"pod.{'x' * 60}.{domain}", 9000).node_id for domain in "ab")
    assert first != second
    assert len(first) == len("pod-01234567")


def find(pattern, host_name, wait_s=0, **flags):
    config = load_config({"server.host": "0.0.0.0"} | {f"server.{name}": each for name, each in flags.items()}, KEYS)
    return str(own_node.find(list(urls.parse(pattern.split(), 9000)), config, host_name, wait_s))


def test_a_node_finds_itself_by_name_and_port_without_dns(dns):
    assert find("http://n{1...12}/d", "N1") == "n1:9000"
    assert find("http://n{1...12}/d", "n10.example") == "n10:9000"
    assert find("http://n{1...12}.example/d", "n1") == "n1.example:9000"
    assert find("http://n{1...4}/d", "n1", host="n3") == "n3:9000"
    assert find("http://n:9001/a http://n:9002/b http://n:9003/c", "n", port="9002") == "n:9002"


def test_a_node_waits_for_the_name_of_its_address(dns):
    dns["n3"] = [None, None, "127.0.0.1"]
    assert find("http://n{1...4}/d", "container", wait_s=3600) == "n3:9000"


def test_a_node_never_guesses_which_one_it_is(dns):
    with pytest.raises(ConfigError, match=r"none of the URLs .* Cannot resolve n1, n2, n3\. Set \w+_NODE_ID"):
        find("http://n{1...3}/d", "container")
    dns.update(n1=["127.0.0.1"], n2=["127.0.0.1"])
    with pytest.raises(ConfigError, match="n1:9000 and n2:9000 are both this machine"):
        find("http://n{1...3}/d", "container")
    with pytest.raises(ConfigError, match="--address :PORT"):
        find("http://n{1...3}:9100/d", "n1")


def test_the_urls_imply_what_is_not_set(load, tmp_path):
    config = load(**SECRET, MINIO_VOLUMES="the URLs")
    assert config.cluster.peers == ("n1:9300", "n2:9300", "n3:9300", "n4:9300")
    assert (config.cluster.bind_addr, config.cluster.advertise_addr) == ("0.0.0.0:9300", "n2:9300")
    assert (config.cluster.data_dir, config.ignored_variables) == (f"{tmp_path}/d1/.bleepstore", ())
    cluster = load(**SECRET, BLEEPSTORE_CLUSTER_BIND_ADDR=":7000", BLEEPSTORE_CLUSTER_DATA_DIR="/ssd").cluster
    assert (cluster.peers[0], cluster.advertise_addr, cluster.data_dir) == ("n1:7000", "n2:7000", "/ssd")
    (tmp_path / "d2/.bleepstore").mkdir(parents=True)
    (tmp_path / "d2/.bleepstore/node.json").touch()
    assert load(**SECRET).cluster.data_dir == f"{tmp_path}/d2/.bleepstore"


def test_refusals_come_before_any_write(load, tmp_path):
    for password in ("", "minioadmin", "bleepstore-secret", "short"):
        with pytest.raises(ConfigError, match="Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD"):
            load(MINIO_ROOT_PASSWORD=password)
    with pytest.raises(ConfigError, match="--certs-dir"):
        load("https")
    (tmp_path / "d2/.minio.sys").mkdir(parents=True)
    with pytest.raises(ConfigError, match="d2 contains MinIO data"):
        load()
    assert {each.name for each in tmp_path.rglob("*")} == {"d2", ".minio.sys"}


def test_a_copy_of_minios_drive_without_minio_sys_is_refused_with_the_cure(load, tmp_path):
    (tmp_path / "d2/photos/a.jpg").mkdir(parents=True)
    (tmp_path / "d2/photos/a.jpg/xl.meta").write_bytes(b"XL2 ")
    with pytest.raises(ConfigError, match=r"d2 has MinIO's objects, .*`cp -a OLD/\. NEW`"):
        load()


def test_a_given_secret_precedes_a_stored_one_which_precedes_the_password(load, tmp_path):
    config = load()
    assert config.cluster.secret == "c609bef31b714b918cf06782c64040676445b1f6af4f46f688d7024d021498b9"
    (tmp_path / "d2").mkdir()
    (tmp_path / "d2/disk.json").touch()
    derived_secret.store(config)
    assert not (tmp_path / "d1").exists()  # it is not mounted
    assert (tmp_path / "d2" / derived_secret.FILE).stat().st_mode & 0o777 == 0o600
    derived_secret.store(explicit := load(**SECRET))
    assert explicit.cluster.secret == "s" * 32
    (tmp_path / "d1/.bleepstore").mkdir(parents=True)
    (tmp_path / "d1" / derived_secret.FILE).write_text("damaged")
    assert load(MINIO_ROOT_PASSWORD="another-password").cluster.secret == config.cluster.secret


def test_commands_get_only_the_recorded_settings(load, tmp_path):
    def command(flags, environ, *, uses_data=True):
        implied = partial(settings.from_record, str(path), uses_data=uses_data)
        return load_with_sources({"data_dir": str(tmp_path)} | flags, environ, implied=implied)[0]

    path, server = tmp_path / minio.NODE_RECORD, load(**SECRET, MINIO_ADDRESS=":9005", BLEEPSTORE_SERVER_HOST="n2")
    settings.record(server, str(tmp_path))
    assert server.cluster.secret not in path.read_text()
    path.write_text(json.dumps(json.loads(path.read_text()) | {"server.region": "elsewhere"}))
    found = command({}, KEYS | SECRET)
    assert (found.cluster, found.storage, found.server.port) == (server.cluster, server.storage, 9005)
    assert found.server.region != "elsewhere"
    assert command({"server.port": "9006", "auth.enabled": "false"}, {}, uses_data=False).server.port == 9006
    path.write_text("{")
    with pytest.raises(ConfigError, match="is damaged"):
        command({}, SECRET)
