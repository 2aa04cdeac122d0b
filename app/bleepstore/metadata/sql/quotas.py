"""Reading quotas and setting users' limits in the SQL engines. Quotas are enforced in quota_steps.py.

A bucket's limits are stored in one of its configuration documents. A user's limits are in the `user_usage` table.
"""

from __future__ import annotations

from typing import Final

from bleepstore.domain import quotas
from bleepstore.domain.quotas import Growth, Limits, Quota
from bleepstore.domain.types import Bucket
from bleepstore.metadata.sql.mutation import Params, unplanned
from bleepstore.metadata.sql.upload_usage import open_uploads, reserved
from bleepstore.metadata.sql.writing import SqlWrites

NONCURRENT_PAGE: Final = 10_000  # rows that one statement sums


def _uploads_if(is_limited: str, **whose: str) -> str:
    """Return the columns for `Quota.uploads` and `Quota.reserved_bytes`."""
    taken = reserved(**whose, growth=(":bucket_id", ":more_bytes"))
    return f"iif({is_limited}, (SELECT count(*) {open_uploads(**whose)}), 0), iif({is_limited}, {taken}, 0)"


READ_BUCKET: Final = f"""
SELECT size_bytes, objects, {_uploads_if(":is_limited", bucket_id=":bucket_id")} FROM bucket_usage WHERE bucket_id = :bucket_id
"""  # noqa: S608 - constants
READ_USER: Final = f"""
SELECT max_bytes, max_objects, size_bytes, objects, {_uploads_if("max_bytes IS NOT NULL", user_id=":id")}
FROM user_usage WHERE user_id = :id
"""  # noqa: S608 - constants
READ_LIMITS: Final = "SELECT max_bytes, max_objects FROM user_usage WHERE user_id = :id"
# Returns the last row of a page, and the page's bytes.
SUM_NONCURRENT: Final = """
SELECT key, version_id, sum(size_bytes) OVER () FROM (
    SELECT key, version_id, size_bytes FROM versions
    WHERE bucket_id = :bucket_id AND (key, version_id) > (:key, :version_id) AND NOT is_current
    ORDER BY key, version_id LIMIT :limit
) ORDER BY key DESC, version_id DESC LIMIT 1
"""
LIMIT_USER: Final = unplanned(
    """
    INSERT INTO user_usage (user_id, max_bytes, max_objects) VALUES (:id, :max_bytes, :max_objects)
    ON CONFLICT (user_id) DO UPDATE SET max_bytes = excluded.max_bytes, max_objects = excluded.max_objects
    """,
)


class SqlQuotas(SqlWrites):
    def bucket_quota(self, bucket: Bucket) -> Quota:
        return self.quota_after(Growth(bucket, "", 0), None)

    def user_quota(self, user_id: str) -> Quota:
        return self._user_quota(user_id, {"bucket_id": None, "key": "", "more_bytes": 0})

    def user_limits(self, user_id: str) -> Limits:
        found = self._opened.rows(READ_LIMITS, {"id": user_id})
        return Limits(*found[0]) if found else Limits()

    def quota_after(self, growth: Growth, user_id: str | None) -> Quota:
        named: Params = {"bucket_id": growth.bucket.id, "key": growth.key, "more_bytes": growth.size_bytes}
        if user_id is not None:
            return self._user_quota(user_id, named)
        limits = quotas.limits_of(growth.bucket)
        read = self._opened.rows if limits.max_bytes is None else self._opened.listed_rows  # which scans the uploads
        found = read(READ_BUCKET, {**named, "is_limited": int(limits.max_bytes is not None)})
        return Quota(*limits, *(found[0] if found else (0, 0)))

    def _user_quota(self, user_id: str, growth: Params) -> Quota:
        found = self._opened.listed_rows(READ_USER, {**growth, "id": user_id})
        return Quota(*found[0]) if found else Quota(None, None, 0, 0)

    def noncurrent_bytes(self, bucket: Bucket) -> int:
        key, version_id, total_bytes = "", "", 0
        page: Params = {"bucket_id": bucket.id, "limit": NONCURRENT_PAGE}
        while found := self._opened.scan_rows(SUM_NONCURRENT, {**page, "key": key, "version_id": version_id}):
            key, version_id, size_bytes = found[0]
            total_bytes += size_bytes
        return total_bytes

    def limit_user(self, user_id: str, limits: Limits) -> None:
        self.write(LIMIT_USER, {"id": user_id, "max_bytes": limits.max_bytes, "max_objects": limits.max_objects})
