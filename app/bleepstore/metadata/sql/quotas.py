"""Reading quotas and setting users' limits in the SQL engines. Quotas are enforced in quota_steps.py.

A bucket's limits are stored in one of its configuration documents. A user's limits are in the `user_usage` table.
"""

from __future__ import annotations

from typing import Final

from bleepstore.domain import quotas
from bleepstore.domain.quotas import Limits, Quota
from bleepstore.domain.types import Bucket
from bleepstore.metadata.sql.mutation import unplanned
from bleepstore.metadata.sql.writing import SqlWrites

READ_BUCKET: Final = "SELECT size_bytes, objects FROM bucket_usage WHERE bucket_id = :id"
READ_USER: Final = "SELECT max_bytes, max_objects, size_bytes, objects FROM user_usage WHERE user_id = :id"
LIMIT_USER: Final = unplanned(
    """
    INSERT INTO user_usage (user_id, max_bytes, max_objects) VALUES (:id, :max_bytes, :max_objects)
    ON CONFLICT (user_id) DO UPDATE SET max_bytes = excluded.max_bytes, max_objects = excluded.max_objects
    """,
)


class SqlQuotas(SqlWrites):
    def bucket_quota(self, bucket: Bucket) -> Quota:
        found = self._opened.rows(READ_BUCKET, {"id": bucket.id})
        return Quota(*quotas.limits_of(bucket), *(found[0] if found else (0, 0)))

    def user_quota(self, user_id: str) -> Quota:
        found = self._opened.rows(READ_USER, {"id": user_id})
        return Quota(*found[0]) if found else Quota(None, None, 0, 0)

    def limit_user(self, user_id: str, limits: Limits) -> None:
        self.write(LIMIT_USER, {"id": user_id, "max_bytes": limits.max_bytes, "max_objects": limits.max_objects})
