# /// script
# requires-python = ">=3.14"
# dependencies = ["duckdb>=2.0", "pyiceberg[pyarrow,pyiceberg-core]>=0.12"]
# ///
"""Starts a server, writes an Iceberg table with PyIceberg, queries it with DuckDB, and serves it until Ctrl-C."""

import os
import random
import secrets
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import duckdb
import pyarrow as pa
from pyiceberg.catalog import load_catalog

HOST, PORT = "127.0.0.1", 9000
URI = f"http://{HOST}:{PORT}/_iceberg"
CITIES = ("Lima", "Oslo", "Pune")
ORDERS_PER_RUN = 3_000


def main():
    if is_listening():
        sys.exit(f"Port {PORT} is already in use. Stop the other server first.")
    secret_key = secrets.token_hex(20)
    with start_server(secret_key) as server, suppress(KeyboardInterrupt):
        try:
            wait_for(server)
            add_orders(secret_key)
            print_totals(secret_key)
            print(f"\nCatalogue:  {URI}\nWarehouse:  lake\nCredential: analyst:{secret_key}")
            print("Press Ctrl-C to stop.", flush=True)
            server.wait()
        finally:
            server.terminate()


def is_listening():
    with socket.socket() as probe:
        return probe.connect_ex((HOST, PORT)) == 0


def start_server(secret_key):
    command = [
        sys.executable,
        "-m",
        "bleepstore",
        "serve",
        "--dev",
        "--data-dir",
        "data/lake",
        "--log-level",
        "warning",
    ]
    state = ["--server.state_file", Path(__file__).with_name("state.yaml")]
    return subprocess.Popen([*command, *state], env={**os.environ, "ANALYST_SECRET_KEY": secret_key})


def wait_for(server):
    while not is_listening():
        with suppress(subprocess.TimeoutExpired):
            sys.exit(f"The server has exited with status {server.wait(0.1)}.")


def add_orders(secret_key):
    catalog = load_catalog("lake", uri=URI, warehouse="lake", credential=f"analyst:{secret_key}")
    orders = pa.Table.from_pylist(
        [{"city": CITIES[number % len(CITIES)], "cents": random.randrange(10_000)} for number in range(ORDERS_PER_RUN)]
    )
    catalog.create_namespace_if_not_exists("sales")
    catalog.create_table_if_not_exists("sales.orders", orders.schema).append(orders)


def print_totals(secret_key):
    duckdb.sql(
        f"ATTACH 'lake' AS lake (TYPE iceberg, ENDPOINT '{URI}', CLIENT_ID 'analyst', CLIENT_SECRET '{secret_key}')"
    )
    duckdb.sql(
        "SELECT city, count(*) AS orders, sum(cents) AS cents FROM lake.sales.orders GROUP BY 1 ORDER BY 1"
    ).show()


if __name__ == "__main__":
    main()
