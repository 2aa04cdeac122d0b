"""Keeps one client running in its own environment, and executes what a test sends to it.

The argument names the client. Each line of input is a text in JSON: SQL, or Python for PyIceberg. Each line of output
is {"result": …} or {"error": "…"}.
"""

import ast
import json
import os
import sys
import traceback
from importlib.resources import files


def spark():
    from pyspark.sql import SparkSession

    session = SparkSession.builder.getOrCreate()
    return lambda text: session.sql(text).collect()


def duckdb():
    import duckdb

    connection = duckdb.connect(config={"autoinstall_known_extensions": False})
    for name in ("avro", "httpfs", "iceberg"):
        folder = files(f"duckdb_extension_{name}") / "extensions" / f"v{duckdb.__version__}"
        connection.install_extension(str(folder / f"{name}.duckdb_extension"))
    return lambda text: connection.execute(text).fetchall()


def clickhouse():
    from chdb.session import Session

    session = Session(f"{os.getcwd()}/database?config-file=config.xml")
    session.query("SET output_format_json_quote_64bit_integers = 0")
    return lambda text: [json.loads(row) for row in str(session.query(text, "JSONCompactEachRow")).splitlines()]


def pyiceberg():
    names = {}

    def run(text):
        """Run the statements, and return the value of the last one if it is an expression."""
        module = ast.parse(text)
        last = module.body.pop().value if isinstance(module.body[-1], ast.Expr) else ast.parse("None").body[0].value
        exec(compile(module, "<test>", "exec"), names)
        return eval(compile(ast.Expression(last), "<test>", "eval"), names)

    return run


def main():
    # The clients print to standard output, so the replies get a descriptor of their own.
    with open(os.dup(1), "w") as replies:
        os.dup2(2, 1)
        run = globals()[sys.argv[1]]()
        for line in sys.stdin:
            try:
                reply = {"result": run(json.loads(line))}
            except Exception:
                reply = {"error": traceback.format_exc()}
            print(json.dumps(reply, default=str), file=replies, flush=True)


main()
