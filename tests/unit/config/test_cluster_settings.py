"""The values that `cluster.peers` and `storage.erasure.disks` imply, and the mistakes that loading rejects."""

import socket

import pytest

from bleepstore.config import ConfigError, load_config

NODE = {"cluster.peers": "a:9300,b:9300,c:9300", "cluster.secret": "s" * 32, "cluster.node_id": "a"}
DISKS = "storage.erasure.disks"


def test_peers_and_a_secret_are_enough_for_a_node():
    config = load_config(NODE | {"data_dir": "/srv"}, {})
    assert (config.metadata.engine, config.storage.backend, config.manages_rqlite) == ("raft", "erasure", True)
    assert (config.data_dir, config.storage.erasure.disks) == ("/srv/cluster", ("/srv/cluster/disk",))
    assert config.cluster.advertise_addr == f"{socket.gethostname()}:9300"
    assert config.storage.inline_max_bytes == 4096
    assert load_config(NODE | {"data_dir": "/srv", "metadata.engine": "raft"}, {}) == config


@pytest.mark.parametrize("engine", [{"metadata.engine": "postgres"}, {"metadata.raft.urls": "http://db:4001"}])
def test_a_node_with_an_outside_database_runs_no_rqlite(engine):
    assert not load_config(NODE | engine, {}).manages_rqlite


def test_a_cluster_section_is_unused_only_without_any_sign_of_a_cluster(tmp_path):
    section = {"cluster.peers": "a:9300,b:9300", "cluster.read_consistency": "leader", "data_dir": str(tmp_path)}
    engine, backend = {"metadata.engine": "sqlite"}, {"storage.backend": "local"}
    alone = section | engine | backend
    assert load_config(alone, {}) == load_config({"data_dir": str(tmp_path)}, {})
    for flags in (section, section | engine, section | backend, alone | {"cluster.secret": "s"}, alone | {DISKS: "/a"}):
        with pytest.raises(ConfigError):
            load_config(flags, {})
    (tmp_path / "cluster").mkdir()
    (tmp_path / "cluster" / "node.json").touch()
    with pytest.raises(ConfigError, match="cluster.peers: needs storage.backend: erasure"):
        load_config(alone, {})


def test_the_secret_and_the_disks_are_found_beside_the_file(tmp_path):
    (tmp_path / "secret").write_bytes(b"\xef\xbb\xbf" + b"s" * 32 + b"\r\n")
    file = tmp_path / "node.yaml"
    file.write_text("cluster: {peers: [b:9300], secret_file: secret}\nstorage: {erasure: {disks: ['d{1...2}']}}")
    config = load_config({}, {}, str(file))
    assert config.cluster.secret == "s" * 32
    assert config.cluster.data_dir == f"{tmp_path}/data/cluster"
    assert config.storage.erasure.disks == (f"{tmp_path}/d1", f"{tmp_path}/d2")


def test_an_embedded_store_in_the_working_directory_does_not_move_a_nodes_directory(tmp_path):
    (tmp_path / "work/data").mkdir(parents=True)
    (tmp_path / "work/data/metadata.db").touch()
    file = tmp_path / "node.yaml"
    file.write_text("cluster: {data_dir: node}")
    with pytest.raises(ConfigError, match="the working directory has a store"):  # `cluster init` would convert it
        load_config(NODE, {}, str(file), current=str(tmp_path / "work"))
    (tmp_path / "node").mkdir()
    (tmp_path / "node" / "node.json").touch()
    assert load_config(NODE, {}, str(file), current=str(tmp_path / "work")).cluster.data_dir == f"{tmp_path}/node"


def test_disks_alone_keep_the_metadata_too_but_the_backend_alone_leaves_it_in_sqlite():
    assert load_config({DISKS: "/d{1...4}"}, {}).manages_rqlite
    assert load_config({DISKS: "/d{1...4}", "storage.backend": "erasure"}, {}).metadata.engine == "sqlite"


def test_ranges_keep_their_leading_zeros_and_may_be_nested():
    disks = load_config({DISKS: "/{1...2}/d{09...10},/e"}, {}).storage.erasure.disks
    assert disks == ("/1/d09", "/1/d10", "/2/d09", "/2/d10", "/e")


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"storage.backend": "erasure"}, "at least two directories"),
        ({DISKS: "/a,/b"}, "takes at least 3 disks"),
        ({DISKS: "/a,/b,/a/"}, "/a and /a/ are the same directory"),
        ({DISKS: "/a,/b,/a/c"}, "/a and /a/c are inside one another"),
        ({DISKS: "/a,/b,/c", "storage.erasure.heal_bytes_per_s": "100"}, "heal_bytes_per_s: expected at least 64KiB"),
        ({DISKS: "/d{1..4}"}, "a range has three dots"),
        ({DISKS: "/d{4...1}"}, "is empty"),
        ({DISKS: "/d{1...999999999}"}, "at most 64 disks"),
        ({DISKS: "/d{1...4}", "storage.backend": "local"}, "needs storage.backend: erasure"),
        ({"storage.backends": '{"cold": {"backend": "erasure"}}'}, "can only be the main backend"),
        (NODE | {"storage.backend": "aws"}, "--cluster.peers: needs storage.backend: erasure"),
        (NODE | {"metadata.engine": "sqlite"}, "cannot share the sqlite engine"),
        (NODE | {"cluster.secret": "short"}, "at least 32 characters"),
        (NODE | {"cluster.secret": ""}, "cluster.secret_file: the nodes of a cluster need the same secret"),
        (NODE | {"cluster.advertise_addr": "0.0.0.0:9300"}, "not an address that other nodes can reach"),
        (NODE | {"cluster.peers": "a,b"}, "expected HOST:PORT"),
        (NODE | {"cluster.bind_addr": ":65534"}, "rqlite takes the next two ports"),
        (NODE | {"cluster.bind_addr": ":8998"}, "port 9000 is already used by S3"),
    ],
)
def test_mistakes_are_rejected_by_name(flags, message):
    with pytest.raises(ConfigError, match=message):
        load_config(flags, {})
