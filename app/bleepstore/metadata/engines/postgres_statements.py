"""The SQL statements of the PostgreSQL engine. postgres.py describes the tables, and fills in `{schema}`."""

from __future__ import annotations

from typing import Final

# These statements run only at the first start. At a later start, ALTER TABLE could wait for a running pg_dump, and
# would block all access to the table meanwhile.
TABLES: Final = """
CREATE TABLE {schema}.rows (
    scope bytea NOT NULL, key bytea NOT NULL, value bytea NOT NULL, token bigint NOT NULL, PRIMARY KEY (scope, key)
);
ALTER TABLE {schema}.rows ALTER COLUMN value SET STORAGE EXTERNAL;
CREATE SEQUENCE {schema}.tokens;
CREATE TABLE {schema}.writers (
    id bigint PRIMARY KEY, number bigint NOT NULL DEFAULT 0, since timestamptz NOT NULL DEFAULT now()
) WITH (fillfactor = 50);
"""
HAS_TABLES: Final = b"SELECT 1 FROM pg_tables WHERE schemaname = %s AND tablename = 'rows'"
EXPIRE_WRITERS: Final = "DELETE FROM {schema}.writers WHERE since < now() - interval '2 days'"

# Locks are held until the transaction ends. Each statement in the function sees everything committed before that
# statement began, so the check sees the commits that the locks waited for.
CHANGE: Final = """
CREATE OR REPLACE FUNCTION {schema}.change(
    writer bigint, counted bigint, locks bigint[], are_written boolean[], place bytea, checked bytea[], tokens bigint[],
    deleted bytea[], written bytea[], contents bytea[]
) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    token_now bigint;
    gone bytea;
BEGIN
    PERFORM CASE WHEN is_written THEN pg_advisory_xact_lock(id) ELSE pg_advisory_xact_lock_shared(id) END
        FROM unnest(locks, are_written) AS wanted (id, is_written);
    PERFORM 1 FROM unnest(checked, tokens) AS expected (key, token)
        WHERE (SELECT found.token FROM {schema}.rows AS found WHERE found.scope = place AND found.key = expected.key)
            IS DISTINCT FROM expected.token;
    IF FOUND THEN
        RETURN false;
    END IF;
    UPDATE {schema}.writers SET number = number + 1 WHERE id = writer AND number = counted;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    token_now := nextval({tokens});
    FOREACH gone IN ARRAY deleted LOOP
        DELETE FROM {schema}.rows WHERE scope = place AND key = gone;
    END LOOP;
    INSERT INTO {schema}.rows (scope, key, value, token)
        SELECT place, new.key, new.value, token_now FROM unnest(written, contents) AS new (key, value)
        ON CONFLICT (scope, key) DO UPDATE SET value = excluded.value, token = excluded.token;
    RETURN true;
END $$;
"""
# `locks` includes the counters, so nobody else changes them in the meantime. Each of `amounts` is a JSON array.
CHANGE_AND_ADD: Final = """
CREATE OR REPLACE FUNCTION {schema}.change_and_add(
    writer bigint, counted bigint, locks bigint[], are_written boolean[], place bytea, checked bytea[], tokens bigint[],
    deleted bytea[], written bytea[], contents bytea[], counters bytea[], amounts bytea[]
) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    stored bytea;
    sums numeric[];
    before numeric[];
BEGIN
    IF NOT {schema}.change(writer, counted, locks, are_written, place, checked, tokens, deleted, written, contents) THEN
        RETURN false;
    END IF;
    FOR i IN 1 .. cardinality(counters) LOOP
        SELECT value INTO stored FROM {schema}.rows WHERE scope = place AND key = counters[i];
        before := string_to_array(btrim(encode(stored, 'escape'), '[]'), ',')::numeric[];
        sums := string_to_array(btrim(encode(amounts[i], 'escape'), '[]'), ',')::numeric[];
        FOR j IN 1 .. cardinality(sums) LOOP
            sums[j] := sums[j] + coalesce(before[j], 0);
        END LOOP;
        IF 0 = ALL (sums) THEN
            DELETE FROM {schema}.rows WHERE scope = place AND key = counters[i];
        ELSE
            stored := decode('[' || array_to_string(sums, ',') || ']', 'escape');
            INSERT INTO {schema}.rows (scope, key, value, token) VALUES (place, counters[i], stored, currval({tokens}))
                ON CONFLICT (scope, key) DO UPDATE SET value = excluded.value, token = excluded.token;
        END IF;
    END LOOP;
    RETURN true;
END $$;
"""
GET: Final = "SELECT value, token FROM {schema}.rows WHERE scope = %b AND key = %b"
# This does one index lookup per key. With `key = ANY (…)` instead, PostgreSQL would scan the whole scope if the
# planner's statistics do not include that scope yet.
GET_MANY: Final = """
SELECT wanted.key, found.value, found.token FROM unnest(%b::bytea[]) AS wanted (key),
    LATERAL (SELECT value, token FROM {schema}.rows WHERE scope = %b AND key = wanted.key LIMIT 1) AS found
"""
SCAN: Final = """
SELECT key, value, token FROM {schema}.rows WHERE scope = %b AND key >= %b AND key < %b ORDER BY key LIMIT %b
"""
COMMIT: Final = """
SELECT {schema}.change_and_add(%b, %b, %b::bigint[], %b::boolean[], %b, %b::bytea[], %b::bigint[], %b::bytea[],
    %b::bytea[], %b::bytea[], %b::bytea[], %b::bytea[])
"""
REGISTER: Final = "INSERT INTO {schema}.writers (id) VALUES (%b)"
# Finds out whether a commit whose reply was lost was applied, and otherwise blocks it. If that commit is still running,
# this statement waits for it. It always writes the row, so when it returns, any synchronous standby has that commit
# too.
GIVE_UP: Final = """
UPDATE {schema}.writers SET number = CASE number WHEN %b THEN %b ELSE number END WHERE id = %b RETURNING number
"""
COUNTED: Final = "SELECT number FROM {schema}.writers WHERE id = %b"
