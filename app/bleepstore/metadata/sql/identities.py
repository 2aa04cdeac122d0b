"""Identity records (users, groups, roles, policies and access keys) in the SQL engines."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from bleepstore.domain.errors import ConditionalRequestConflict
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.sql.execution import Batch, Request
from bleepstore.metadata.sql.generations import IDENTITIES_COUNTER, GenerationCounters
from bleepstore.metadata.sql.mutation import Mutation, Step, plan
from bleepstore.metadata.sql.params import Named
from bleepstore.metadata.sql.writing import SqlWrites

READ_IDENTITY: Final = "SELECT body FROM identities WHERE kind = :kind AND name = :name"
LIST_IDENTITIES: Final = """
SELECT name, body FROM identities WHERE kind = :kind AND name > :after ORDER BY name LIMIT :limit
"""

_PLAN: Final = plan(
    f"SELECT ({READ_IDENTITY}) AS body",
    rejection="CASE WHEN found.body IS DISTINCT FROM :expected THEN 'stale_revision' END",
)
PUT_IDENTITY: Final = Mutation(
    "",
    _PLAN,
    (
        Step(
            """
            INSERT INTO identities (kind, name, body) VALUES (:kind, :name, :body)
            ON CONFLICT (kind, name) DO UPDATE SET body = excluded.body
            """
        ),
    ),
    grows=True,
)
DROP_IDENTITY: Final = Mutation("", _PLAN, (Step("DELETE FROM identities WHERE kind = :kind AND name = :name"),))


class EditIdentity(Request):
    def __init__(self, edit: IdentityEdit) -> None:
        named: Named = {"kind": edit.kind, "name": edit.name, "expected": edit.expected, "body": edit.text}
        super().__init__(DROP_IDENTITY if edit.text is None else PUT_IDENTITY, named)
        self._is_cached = edit.is_cached

    def counter(self) -> int | None:
        return IDENTITIES_COUNTER if self._is_cached else None


class SqlIdentities(SqlWrites):
    _generations: GenerationCounters | None

    def identity(self, kind: str, name: str) -> str | None:
        found = self._opened.rows(READ_IDENTITY, {"kind": kind, "name": name})
        return found[0][0] if found else None

    def identities(self, kind: str, after: str, limit: int) -> Sequence[tuple[str, str]]:
        # A short scan is limited in rows, and a few policies can be large.
        read = self._opened.scan_rows if kind == "policy" else self._opened.listed_rows
        return read(LIST_IDENTITIES, {"kind": kind, "after": after, "limit": limit})

    def change_identities(self, edits: Sequence[IdentityEdit]) -> bool:
        return self._commit_edits(edits)

    def _commit_edits(self, edits: Sequence[IdentityEdit], *others: Request) -> bool:
        try:
            self.submit(Batch([*map(EditIdentity, edits), *others]))
        except ConditionalRequestConflict:
            return False
        return True

    def identities_generation(self) -> int:
        return 1 if self._generations is None else self._generations.values[IDENTITIES_COUNTER]
