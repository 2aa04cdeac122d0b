"""Fills and merges a table on two kinds of S3 disk, then backs one up, restores it, and exports it as Parquet.

The argument is ClickHouse's configuration file.
"""

import os
import sys

from chdb.session import Session

BUCKET_URL = f"{os.environ['AWS_ENDPOINT_URL']}/{os.environ['BUCKET']}"
ACCESS_KEY, SECRET_KEY = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
INSERTS, ROWS_PER_INSERT = 12, 6_000
PART_BYTES = 5 << 20

session = Session(f"{os.getcwd()}/database?config-file={sys.argv[1]}")


def query(text):
    return str(session.query(text, "CSV")).strip()


def location(path):
    return f"'{BUCKET_URL}/{path}', '{ACCESS_KEY}', '{SECRET_KEY}'"


def checksum(source):
    return query(f"select count(), sum(cityHash64(n, s)) from {source}")


def fill_and_merge(table, disk_type):
    keys = f"access_key_id = '{ACCESS_KEY}', secret_access_key = '{SECRET_KEY}'"
    disk = f"disk(type = {disk_type}, endpoint = '{BUCKET_URL}/{disk_type}/', {keys})"
    settings = f"min_bytes_for_wide_part = 0, disk = {disk}"
    query(f"create table {table} (n UInt64, s String) engine MergeTree order by n settings {settings}")
    for start in range(0, INSERTS * ROWS_PER_INSERT, ROWS_PER_INSERT):
        query(f"insert into {table} select number, randomString(100) from numbers({start}, {ROWS_PER_INSERT})")
    expected = checksum(table)
    assert expected.startswith(f"{INSERTS * ROWS_PER_INSERT},")
    query(f"optimize table {table} final")
    assert checksum(table) == expected
    assert query(f"check table {table} settings check_query_single_value_result = 1") == "1"


def back_up_and_restore(table):
    query(f"alter table {table} delete where n % 7 = 0 settings mutations_sync = 1")
    query(f"backup table {table} to S3({location('full')})")
    query(f"insert into {table} values (1, 'after the full backup')")
    query(f"backup table {table} to S3({location('incremental')}) settings base_backup = S3({location('full')})")
    expected = checksum(table)
    query(f"drop table {table} sync")
    query(f"restore table {table} from S3({location('incremental')})")
    assert checksum(table) == expected


def export(table):
    files = location("export/{_partition_id}.parquet")
    query(f"insert into function s3({files}, 'Parquet') partition by n % 5 select * from {table}")
    assert checksum(f"s3({location('export/*.parquet')})") == checksum(table)


query(f"set s3_max_single_part_upload_size = {PART_BYTES}, s3_min_upload_part_size = {PART_BYTES}")
query("create database shop")
fill_and_merge("shop.plain", "s3_plain_rewritable")
fill_and_merge("shop.usual", "s3")
back_up_and_restore("shop.usual")
export("shop.usual")
query("drop database shop sync")
session.close()
