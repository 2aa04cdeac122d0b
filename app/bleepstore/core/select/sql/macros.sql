-- The semantics of S3 Select where they differ from DuckDB's. values.py describes the types.

-- Raises an S3 error, unless the message is NULL.
CREATE MACRO fail(code, message) AS error('[' || code || '] ' || message);
CREATE MACRO cast_failed(s, target) AS
    fail('CastFailed', 'The value ' || to_json(left(s, 100)) || ' cannot be converted to ' || target || '.');

-- Numbers. DuckDB's own casts would round '1.5' to an integer, and accept '1_0', '0x10' and 'nan'.
CREATE MACRO is_int(s) AS regexp_full_match(s, ' *[-+]?[0-9]+ *');
-- The first branch only saves the time of the regular expression.
CREATE MACRO parse_int(s) AS CASE
    WHEN TRY_CAST(s AS BIGINT)::VARCHAR = s THEN s::BIGINT WHEN is_int(s) THEN s::BIGINT ELSE cast_failed(s, 'INT') END;
CREATE MACRO parse_float(s) AS
    CASE WHEN isfinite(TRY_CAST(s AS DOUBLE)) AND NOT contains(s, '_') THEN s::DOUBLE
    ELSE cast_failed(s, 'a number') END;
CREATE MACRO parse_decimal(s) AS coalesce(
    CASE WHEN NOT contains(s, '_') THEN TRY_CAST(s AS DECIMAL(38, 10)) END, cast_failed(s, 'DECIMAL'));
CREATE MACRO parse_optional_float(s) AS CASE WHEN s <> '' THEN parse_float(s) END;
CREATE MACRO parse_number(s) AS
    CASE WHEN s <> '' THEN {f: parse_float(s), i: CASE WHEN NOT s GLOB '*[.eE]*' THEN TRY_CAST(s AS BIGINT) END} END;
CREATE MACRO truncated(x) AS trunc(x)::BIGINT;
CREATE MACRO divisor(x) AS CASE WHEN x = 0 THEN fail('EvaluatorInvalidArguments', 'Division by zero.') ELSE x END;
CREATE MACRO decimal_text(x) AS
    regexp_replace(regexp_replace(x::VARCHAR, '^(-?)\.', '\10.'), '\.0*$|(\.\d*[1-9])0+$', '\1');
CREATE MACRO decimal_json(x) AS decimal_text(x)::JSON;
CREATE MACRO float_json(x) AS CASE WHEN isfinite(x) THEN to_json(x) END;

CREATE MACRO make_number(approximate, exact) AS
    CASE WHEN approximate IS NOT NULL THEN {f: coalesce(exact::DOUBLE, approximate::DOUBLE), i: exact::BIGINT} END;
CREATE MACRO int_number(x) AS make_number(x, x);
CREATE MACRO float_number(x) AS make_number(x, NULL);
CREATE MACRO number_float(n) AS n['f'];
CREATE MACRO number_int(n) AS coalesce(n['i'], truncated(n['f']));
CREATE MACRO number_text(n) AS coalesce(n['i']::VARCHAR, n['f']::VARCHAR);
CREATE MACRO number_json(n) AS coalesce(to_json(n['i']), float_json(n['f']));
CREATE MACRO number_add(a, b) AS make_number(a['f'] + b['f'], a['i'] + b['i']);
CREATE MACRO number_sub(a, b) AS make_number(a['f'] - b['f'], a['i'] - b['i']);
CREATE MACRO number_mul(a, b) AS make_number(a['f'] * b['f'], a['i'] * b['i']);
CREATE MACRO number_div(a, b) AS make_number(a['f'] / divisor(b['f']), a['i'] // b['i']);
CREATE MACRO number_mod(a, b) AS make_number(a['f'] % divisor(b['f']), a['i'] % b['i']);
CREATE MACRO number_sum(n) AS make_number(fsum(n['f']), CASE WHEN count(n['i']) = count(n) THEN sum(n['i']) END);

-- The comparisons return -1, 0 or 1, or NULL if the values have no order.
CREATE MACRO compare(a, b) AS CASE WHEN a < b THEN -1 WHEN a > b THEN 1 WHEN a = b THEN 0 END;
CREATE MACRO number_compare(a, b) AS coalesce(compare(a['i'], b['i']), compare(a['f'], b['f']));

-- JSON.
CREATE MACRO json_text(j) AS json_extract_string(j, '$');
CREATE MACRO json_known(j) AS CASE WHEN j::VARCHAR <> 'null' THEN j END;
-- Replaces the NaN and Infinity that to_json writes, and JSON forbids, with null. The tokens keep strings whole.
CREATE MACRO json_finite(j) AS CASE WHEN regexp_matches(j, 'NaN|Infinity') THEN list_aggregate(
    list_transform(
        regexp_extract_all(j, '"(?:[^"\\]|\\.)*"|[-\w.]+|.'),
        lambda token: CASE WHEN ltrim(token, '-') IN ('NaN', 'Infinity') THEN 'null' ELSE token END),
    'string_agg', '')::JSON ELSE j END;
CREATE MACRO json_int(j) AS
    CASE WHEN json_type(j) = 'DOUBLE' THEN truncated(j::DOUBLE) ELSE parse_int(json_text(j)) END;
CREATE MACRO json_float_or_nan(j) AS CASE WHEN j IS NOT NULL THEN coalesce(TRY_CAST(j::VARCHAR AS DOUBLE), 'nan') END;
CREATE MACRO json_compare(a, b) AS CASE
    WHEN a::VARCHAR GLOB '[-0-9]*' AND b::VARCHAR GLOB '[-0-9]*' THEN CASE
        WHEN a::DOUBLE = b::DOUBLE AND is_int(a) AND is_int(b)
        THEN compare(TRY_CAST(a::VARCHAR AS HUGEINT), TRY_CAST(b::VARCHAR AS HUGEINT))
        ELSE compare(a::DOUBLE, b::DOUBLE) END
    WHEN json_type(a) = json_type(b) THEN compare(json_text(a), json_text(b)) END;
CREATE MACRO json_equal(a, b) AS
    CASE WHEN a IS NOT NULL AND b IS NOT NULL THEN coalesce(json_compare(a, b) = 0, false) END;
CREATE MACRO json_member(j, name) AS
    CASE WHEN starts_with(j, '{') THEN json_extract(j, '/' || replace(replace(name, '~', '~0'), '/', '~1')) END;
CREATE MACRO json_member_any_case(j, name) AS json_member(j, list_transform(
    list_filter(json_keys(j), lambda k: lower(k) = lower(name)),
    lambda k, n: CASE WHEN n = 1 THEN k ELSE fail('AmbiguousFieldName', name || ' matches more than one attribute.') END
)[1]);

-- Strings. Positions before the first character count towards the length.
CREATE MACRO substring_for(s, start, length) AS CASE
    WHEN length < 0 THEN fail('EvaluatorInvalidArguments', 'The length in SUBSTRING is negative.')
    WHEN start + length IS NOT NULL
    THEN substring(s, greatest(start, 1), greatest(length + least(start, 1) - 1, 0)) END;
CREATE MACRO substring_from(s, start) AS substring(s, CASE WHEN start < 1 THEN 1 ELSE start END);
CREATE MACRO csv_field(s, needs_quotes, needs_escape, escaped, mark) AS
    CASE WHEN regexp_matches(s, needs_quotes) THEN mark || regexp_replace(s, needs_escape, escaped, 'g') || mark
    ELSE s END;

-- Timestamps.
CREATE MACRO timestamp_at(moment, minutes_east) AS
    CASE WHEN moment IS NOT NULL THEN {utc: moment::TIMESTAMP, offset_min: minutes_east::BIGINT} END;
CREATE MACRO local_time(t) AS t['utc'] + to_minutes(t['offset_min']);
CREATE MACRO from_local_time(moment, minutes_east) AS timestamp_at(moment - to_minutes(minutes_east), minutes_east);
CREATE MACRO parse_timestamp(s) AS coalesce(
    list_transform(
        [regexp_extract(
            trim(s),
            '^(\d{4}(?:-\d\d){0,2})(?:T|[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?:Z|([-+])([01]\d|2[0-3]):?([0-5]\d)?)?)?$',
            ['d', 't', 'sign', 'h', 'm'])],
        lambda p: from_local_time(
            TRY_CAST(
                left(p['d'] || '-01-01', 10) || ' ' || p['t'] || substring('00:00:00', len(p['t']) + 1) AS TIMESTAMP),
            (p['sign'] || '1')::BIGINT * (('0' || p['h'])::BIGINT * 60 + ('0' || p['m'])::BIGINT))
    )[1],
    cast_failed(s, 'TIMESTAMP'));
-- `width` is the number of letters in the pattern X or x.
CREATE MACRO offset_text(t, width, has_z) AS CASE WHEN has_z AND t['offset_min'] = 0 THEN 'Z' ELSE
    CASE WHEN t['offset_min'] < 0 THEN '-' ELSE '+' END || printf('%02d', abs(t['offset_min']) // 60) || CASE
        WHEN width = 1 AND t['offset_min'] % 60 = 0 THEN ''
        ELSE printf(CASE WHEN width IN (3, 5) THEN ':%02d' ELSE '%02d' END, abs(t['offset_min']) % 60) END END;
CREATE MACRO timestamp_text(t) AS
    rtrim(rtrim(strftime(local_time(t), '%Y-%m-%dT%H:%M:%S.%f'), '0'), '.') || offset_text(t, 3, true);
CREATE MACRO timestamp_json(t) AS to_json(timestamp_text(t));
CREATE MACRO timestamp_add(t, span) AS from_local_time(local_time(t) + span, t['offset_min']);
CREATE MACRO timestamp_diff(part, a, b) AS date_sub(part, local_time(a), b['utc'] + to_minutes(a['offset_min']));
