"""The settings of the metadata engines other than SQLite."""

from __future__ import annotations

from bleepstore.config.kinds import Flag, Integer, Text, TextList, secret_setting, setting
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.sections.storage import endpoint
from bleepstore.util.frozen import frozen_dataclass


@frozen_dataclass
class Raft:
    urls: tuple[str, ...] = setting(
        (),
        TextList(Text(endpoint, drops_login=True)),
        "comma-separated URLs of the rqlite nodes, such as http://rqlite-0:4001",
    )
    username: str = setting("", Text(), "the rqlite user, who needs the execute, query, status and ready permissions")
    password: str = secret_setting("password of the rqlite user")
    ca_file: str = setting("", FilePath(), "PEM file of CA certificates for verifying rqlite; empty: the system's CAs")
    tls_server_name: str = setting("", Text(), "name that rqlite's certificates must have; empty: the host in the URL")


@frozen_dataclass
class Redis:
    url: str = secret_setting("URL such as redis://:password@host:6379/0; rediss:// for TLS")
    prefix: str = setting(
        "bleepstore:", Text(), "prefix of all Redis keys, so that several stores can share one Redis; never change it"
    )
    require_persistence: bool = setting(
        True,
        Flag(),
        "refuse to use a Redis that may lose acknowledged writes when it stops; set to false for disposable stores",
    )


@frozen_dataclass
class Postgres:
    url: str = secret_setting("URL such as postgresql://user:password@host/database; it may have libpq's parameters")
    schema: str = setting(
        "bleepstore", Text(), "schema for all tables, so that several stores can share one database; never change it"
    )
    connections_max: int = setting(10, Integer(1, 1_000), "maximum database connections per worker")
    require_persistence: bool = setting(
        True, Flag(), "refuse to use a PostgreSQL that may lose acknowledged writes; set to false for disposable stores"
    )


@frozen_dataclass
class RocksDb:
    path: str = setting("./data/metadata.rocksdb", FilePath(), "directory of the RocksDB database")


@frozen_dataclass
class LocalLines:
    root_dir: str = setting("./data/metadata", FilePath(), "directory of the JSON Lines files")
    compact_on_startup: bool = setting(True, Flag(), "rewrite large files at startup to drop superseded records")


@frozen_dataclass
class Firestore:
    collection: str = setting("bleepstore", Text(), "Firestore collection for the metadata; never change it")
    project: str = setting("", Text(), "Google Cloud project of the database; empty: taken from the credentials")
    credentials_file: str = setting(
        "", FilePath(), "JSON key file of a service account; empty: use the default credentials"
    )
    endpoint_url: str = setting("", Text(endpoint), "URL of a Firestore emulator; empty: use Google Cloud")


@frozen_dataclass
class Cosmos:
    database: str = setting("bleepstore", Text(), "Cosmos DB database for the metadata; created if missing")
    container: str = setting("metadata", Text(), "Cosmos DB container for the metadata; never change it")
    endpoint: str = setting(
        "",
        Text(endpoint, drops_login=True),
        "URL of the Cosmos DB account, such as https://NAME.documents.azure.com, for authenticating with the "
        "identity of the machine or pod",
    )
    connection_string: str = secret_setting("connection string with the account key, as an alternative to endpoint")


@frozen_dataclass
class DynamoDb:
    table: str = setting("", Text(), "DynamoDB table for the metadata; created if missing")
    region: str = setting("", Text(), "region of the table; empty: taken from the AWS configuration")
    endpoint_url: str = setting(
        "", Text(endpoint, drops_login=True), "URL of a DynamoDB-compatible service; empty: use AWS"
    )
