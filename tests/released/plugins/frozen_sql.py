"""SQL engines written for releases 0.1.0 and 0.11.2. Never adapt them to a later release."""

import os
from contextlib import closing

import apsw

from bleepstore.domain.types import Health
from bleepstore.metadata.base import STORE_NOTE
from bleepstore.metadata.sql.refusals import refusal_in
from bleepstore.metadata.sql.remote import SCHEMA, Done, Refused, RemoteSqlStore, Statement
from bleepstore.metadata.sql.schema import MIGRATIONS
from bleepstore.metadata.threads import in_threads


@in_threads()
class OneRow(RemoteSqlStore):
    """In 0.1.0, `transact` returns the only row of the last statement."""

    name, shared, is_remote, inline_max_bytes = "sql", True, True, 1_024

    @classmethod
    def from_config(cls, config):
        return cls()

    def migrate(self):
        if not self.query("SELECT 1 FROM sqlite_master", {}):
            identify = f"INSERT OR IGNORE INTO notes (name, body) VALUES ('{STORE_NOTE}', lower(hex(randomblob(16))))"
            execute([Statement(sql, {}) for step in (*MIGRATIONS, SCHEMA, [identify]) for sql in step])

    def open(self): ...
    def close(self): ...

    def check(self):
        return Health(True, "")

    def verify(self):
        return []

    def query(self, sql, named):
        return execute([Statement(sql, named)])

    def transact(self, statements):
        return list(execute(statements)[0])


class AllRows(OneRow):
    """In 0.11.2, `transact` returns all rows of the last statement."""

    def transact(self, statements):
        from bleepstore.metadata.sql.operations import Invalid

        try:
            return execute(statements)
        except apsw.SQLError as error:
            raise Invalid(str(error)) from None


def execute(statements):
    with closing(apsw.Connection(os.environ["FROZEN_DATABASE"])) as database:
        database.set_busy_timeout(3_600_000)
        database.execute("BEGIN IMMEDIATE")
        try:
            results = [list(database.execute(sql, dict(named))) for sql, named in statements]
        except apsw.ConstraintError as error:
            raise Done() if "operations.op_id" in str(error) else Refused(refusal_in(str(error))) from None
        database.execute("COMMIT")
        return results[-1]
