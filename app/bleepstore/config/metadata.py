"""The settings of the metadata engines other than SQLite."""

from __future__ import annotations

from dataclasses import dataclass

from bleepstore.config.kinds import Choice, Flag, Integer, Text, TextList, setting
from bleepstore.config.paths import FilePath
from bleepstore.config.storage import endpoint


@dataclass(frozen=True, slots=True)
class Cluster:
    read_consistency: str = setting(
        "linearizable",
        Choice(("eventual", "bounded", "session", "leader", "linearizable", "strong")),
        "how new the metadata are that clients read, with the engine raft; others always see every acknowledged write",
    )


@dataclass(frozen=True, slots=True)
class Raft:
    urls: tuple[str, ...] = setting(
        (), TextList(Text(endpoint)), "URLs of the rqlite nodes, such as http://rqlite-0:4001, separated by commas"
    )
    username: str = setting("", Text(), "user of rqlite, who needs the permissions execute, query, status and ready")
    password: str = setting("", Text(is_secret=True), "his password", is_secret=True)


@dataclass(frozen=True, slots=True)
class Redis:
    url: str = setting(
        "", Text(is_secret=True), "URL such as redis://:password@host:6379/0; rediss:// for TLS", is_secret=True
    )
    prefix: str = setting(
        "bleepstore:", Text(), "begins all names of keys, so that several stores can share one Redis; never change it"
    )
    require_persistence: bool = setting(
        True,
        Flag(),
        "refuse a server that may lose acknowledged writes when it stops; false: for stores that may be lost",
    )


@dataclass(frozen=True, slots=True)
class Postgres:
    url: str = setting(
        "",
        Text(is_secret=True),
        "URL such as postgresql://user:password@host/database, with libpq's parameters behind a ?",
        is_secret=True,
    )
    schema: str = setting(
        "bleepstore", Text(), "holds all tables, so that several stores can share one database; never change it"
    )
    connections_max: int = setting(10, Integer(1, 1_000), "connections of each worker")
    require_persistence: bool = setting(
        True, Flag(), "refuse a server that may lose acknowledged writes; false: for stores that may be lost"
    )


@dataclass(frozen=True, slots=True)
class RocksDb:
    path: str = setting("./data/metadata.rocksdb", FilePath(), "folder of the database")


@dataclass(frozen=True, slots=True)
class LocalLines:
    root_dir: str = setting("./data/metadata", FilePath(), "folder of the JSON Lines files")
    compact_on_startup: bool = setting(True, Flag(), "write large files anew at the start, without what was replaced")


@dataclass(frozen=True, slots=True)
class Firestore:
    collection: str = setting("bleepstore", Text(), "collection of the metadata; never change it")
    project: str = setting("", Text(), "project of the database; empty: that of the credentials")
    credentials_file: str = setting("", FilePath(), "service account's JSON file; empty: the default credentials")
    endpoint_url: str = setting("", Text(endpoint), "address of an emulator; empty: Google's")


@dataclass(frozen=True, slots=True)
class Cosmos:
    database: str = setting("bleepstore", Text(), "database of the metadata; it is created if there is none")
    container: str = setting("metadata", Text(), "container in it; never change it")
    endpoint: str = setting("", Text(endpoint), "address of the account, for the identity of the machine or pod")
    connection_string: str = setting(
        "", Text(is_secret=True), "connection string with the account's key instead", is_secret=True
    )


@dataclass(frozen=True, slots=True)
class DynamoDb:
    table: str = setting("", Text(), "table of the metadata; it is created if there is none")
    region: str = setting("", Text(), "region of the table; empty: AWS's own settings decide")
    endpoint_url: str = setting("", Text(endpoint), "address of another service that speaks DynamoDB")
