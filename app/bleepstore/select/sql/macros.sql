-- The semantics of S3 Select where they differ from DuckDB's. values.py describes the types.

-- error('[Code] message') raises an S3 error, unless its argument is NULL.
-- Here and below, `origin` names the columns that the value comes from.
CREATE MACRO cast_failed(x, origin, target) AS error(printf(
    '[CastFailed] The value %s%s cannot be converted to %s.', to_json(left(x::VARCHAR, 100)), origin, target));
CREATE MACRO parse_bool(s, origin) AS coalesce(TRY_CAST(s AS BOOLEAN), cast_failed(s, origin, 'BOOL'));
CREATE MACRO parse_time(s, origin) AS coalesce(TRY_CAST(s AS TIME_NS), cast_failed(s, origin, 'a time of day'));

-- Lists.
CREATE MACRO any_true(l) AS
    CASE WHEN list_contains(l, true) THEN true WHEN list_count(l) = len(l) THEN false END;
CREATE MACRO enclose(opening, l, closing) AS
    opening || CASE WHEN len(l) = 0 THEN '' ELSE list_aggregate(l, 'string_agg', ',') END || closing;
CREATE MACRO only_match(l, name) AS list_transform(
    l,
    lambda k, n: CASE WHEN n = 1 THEN k
        ELSE error(printf('[AmbiguousFieldName] %s matches more than one attribute.', name)) END
)[1];

-- Numbers. DuckDB's own casts would round '1.5' to an integer, and accept '1_0', '0x10' and 'nan'.
CREATE MACRO is_int(s) AS regexp_full_match(s, ' *[-+]?[0-9]+ *');
-- The first branch only saves the time of the regular expression.
CREATE MACRO parse_int(s, origin) AS CASE
    WHEN TRY_CAST(s AS BIGINT)::VARCHAR = s THEN s::BIGINT
    ELSE coalesce(CASE WHEN is_int(s) THEN TRY_CAST(s AS BIGINT) END, cast_failed(s, origin, 'INT')) END;
CREATE MACRO parse_float(s, origin) AS
    CASE WHEN isfinite(TRY_CAST(s AS DOUBLE)) AND NOT contains(s, '_') THEN s::DOUBLE
    ELSE cast_failed(s, origin, 'a number') END;
CREATE MACRO parse_optional_float(s, origin) AS CASE WHEN s <> '' THEN parse_float(s, origin) END;
CREATE MACRO parse_number(s, origin) AS CASE WHEN s <> ''
    THEN {f: parse_float(s, origin), i: CASE WHEN NOT s GLOB '*[.eE]*' THEN TRY_CAST(s AS BIGINT) END} END;
CREATE MACRO truncated(x, origin) AS coalesce(TRY_CAST(trunc(x) AS BIGINT), cast_failed(x, origin, 'INT'));
CREATE MACRO fraction(x) AS x - trunc(x);
CREATE MACRO decimal_parts(x) AS
    CASE WHEN x IS NOT NULL THEN {whole: trunc(x)::HUGEINT, rest: fraction(x)::DECIMAL(38, 38)} END;
CREATE MACRO divisor(x) AS CASE WHEN x = 0 THEN error('[EvaluatorInvalidArguments] Division by zero.') ELSE x END;
CREATE MACRO decimal_text(x) AS
    regexp_replace(regexp_replace(x::VARCHAR, '^(-?)\.', '\10.'), '\.0*$|(\.\d*[1-9])0+$', '\1');
CREATE MACRO decimal_json(x) AS decimal_text(x)::JSON;
CREATE MACRO float_json(x) AS CASE WHEN isfinite(x) THEN to_json(x) END;

CREATE MACRO make_number(approximate, exact) AS
    CASE WHEN approximate IS NOT NULL THEN {f: coalesce(exact::DOUBLE, approximate::DOUBLE), i: exact::BIGINT} END;
CREATE MACRO int_number(x) AS make_number(x, x);
CREATE MACRO float_number(x) AS make_number(x, NULL);
CREATE MACRO number_float(n) AS n['f'];
CREATE MACRO number_int(n, origin) AS coalesce(n['i'], truncated(n['f'], origin));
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
-- DuckDB's JSON parser rounds decimals, so it sees only strings and null.
CREATE MACRO json_text(j) AS
    CASE WHEN starts_with(j, '"') OR j::VARCHAR = 'null' THEN json_extract_string(j, '$') ELSE j::VARCHAR END;
CREATE MACRO json_elements(j) AS CASE WHEN starts_with(j, '[') THEN json_extract(j, '$[*]') ELSE [j] END;
CREATE MACRO json_known(j) AS CASE WHEN j::VARCHAR <> 'null' THEN j END;
-- Replaces the NaN and Infinity that to_json writes, and JSON forbids, with null. The tokens keep strings whole.
CREATE MACRO json_finite(j) AS CASE WHEN regexp_matches(j, 'NaN|Infinity') THEN list_aggregate(
    list_transform(
        regexp_extract_all(j, '"(?:[^"\\]|\\.)*"|[-\w.]+|.'),
        lambda token: CASE WHEN ltrim(token, '-') IN ('NaN', 'Infinity') THEN 'null' ELSE token END),
    'string_agg', '')::JSON ELSE j END;
CREATE MACRO json_int(j, origin) AS CASE
    WHEN json_type(j) = 'DOUBLE' THEN truncated(j::DOUBLE, origin)
    ELSE list_transform([json_text(j)], lambda s: parse_int(s, origin))[1] END;
CREATE MACRO json_float_or_nan(j) AS CASE WHEN j IS NOT NULL THEN coalesce(TRY_CAST(j::VARCHAR AS DOUBLE), 'nan') END;
CREATE MACRO json_compare(a, b) AS CASE
    WHEN a::VARCHAR GLOB '[-0-9]*' AND b::VARCHAR GLOB '[-0-9]*' THEN CASE
        WHEN a::DOUBLE = b::DOUBLE AND is_int(a) AND is_int(b)
        THEN compare(TRY_CAST(a::VARCHAR AS HUGEINT), TRY_CAST(b::VARCHAR AS HUGEINT))
        ELSE compare(a::DOUBLE, b::DOUBLE) END
    WHEN json_type(a) = json_type(b) THEN compare(json_extract_string(a, '$'), json_extract_string(b, '$')) END;
CREATE MACRO json_equal(a, b) AS
    CASE WHEN a IS NOT NULL AND b IS NOT NULL THEN coalesce(json_compare(a, b) = 0, false) END;
CREATE MACRO json_equals_string(j, s) AS json_type(j) = 'VARCHAR' AND json_extract_string(j, '$') = s;
CREATE MACRO json_member(j, name) AS CASE WHEN starts_with(j, '{') THEN json_extract(j, '/' || name) END;
CREATE MACRO json_member_text(j, name) AS CASE WHEN starts_with(j, '{') THEN json_extract_string(j, '/' || name) END;
CREATE MACRO json_key_any_case(j, name) AS
    only_match(list_filter(json_keys(j), lambda k: lower(k) = lower(name)), name);

-- Strings. Positions before the first character count towards the length.
CREATE MACRO substring_for(s, start, length) AS CASE
    WHEN length < 0 THEN error('[EvaluatorInvalidArguments] The length in SUBSTRING is negative.')
    WHEN start + length IS NOT NULL
    THEN substring(s, greatest(start, 1), greatest(length + least(start, 1) - 1, 0)) END;
CREATE MACRO substring_from(s, start) AS substring(s, CASE WHEN start < 1 THEN 1 ELSE start END);
CREATE MACRO csv_field(s, needs_quotes, needs_escape, escaped, mark) AS
    CASE WHEN regexp_matches(s, needs_quotes) THEN mark || regexp_replace(s, needs_escape, escaped, 'g') || mark
    ELSE s END;

-- Timestamps.
CREATE MACRO timestamp_at(moment, ns, minutes_east) AS CASE WHEN moment IS NOT NULL
    THEN {utc: moment::TIMESTAMP, nanos: ns::SMALLINT, offset_min: minutes_east::BIGINT} END;
CREATE MACRO utc_timestamp(moment) AS timestamp_at(moment, 0, 0);
-- DuckDB reads the first and the last value of the type as infinite.
CREATE MACRO nano_timestamp(t) AS CASE
    WHEN isfinite(t) THEN {
        utc: make_timestamp(epoch_us(t)),
        nanos: ((epoch_ns(t) % 1000 + 1000) % 1000)::SMALLINT,
        offset_min: 0::BIGINT}
    WHEN t = 'infinity' THEN timestamp_at('2262-04-11 23:47:16.854775', 807, 0)
    WHEN t = '-infinity' THEN timestamp_at('1677-09-21 00:12:43.145224', 193, 0) END;
CREATE MACRO int96_timestamp(t) AS
    timestamp_at(t['date'] + to_microseconds(epoch_ns(t['time']) // 1000), epoch_ns(t['time']) % 1000, 0);
CREATE MACRO instant(t) AS CASE WHEN t IS NOT NULL THEN {utc: t['utc'], nanos: t['nanos']} END;
CREATE MACRO utc_ceiling(t) AS CASE WHEN t['nanos'] > 0 THEN t['utc'] + INTERVAL 1 MICROSECOND ELSE t['utc'] END;
-- A time with nanoseconds becomes one that equals no real date.
CREATE MACRO utc_if_whole(t) AS CASE WHEN t['nanos'] > 0 THEN TIMESTAMP '290000-01-01' ELSE t['utc'] END;
CREATE MACRO nanos_text(t) AS lpad(t['nanos']::VARCHAR, 3, '0');
CREATE MACRO local_time(t) AS t['utc'] + to_minutes(t['offset_min']);
CREATE MACRO from_local_time(moment, ns, minutes_east) AS
    timestamp_at(moment - to_minutes(minutes_east), ns, minutes_east);
CREATE MACRO parse_timestamp(s, origin) AS coalesce(
    list_transform(
        [regexp_extract(
            trim(s),
            '^(\d{4}(?:-\d\d){0,2})(?:T|[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?:Z|([-+])([01]\d|2[0-3]):?([0-5]\d)?)?)?$',
            ['d', 't', 'sign', 'h', 'm'])],
        lambda p: from_local_time(
            TRY_CAST(
                left(p['d'] || '-01-01', 10) || ' ' || p['t'] || substring('00:00:00', len(p['t']) + 1) AS TIMESTAMP),
            CASE WHEN strlen(p['t']) > 15 THEN substring(p['t'] || '00', 16, 3)::SMALLINT ELSE 0 END,
            (p['sign'] || '1')::BIGINT * (('0' || p['h'])::BIGINT * 60 + ('0' || p['m'])::BIGINT))
    )[1],
    cast_failed(s, origin, 'TIMESTAMP'));
-- `width` is the number of letters in the pattern X or x.
CREATE MACRO offset_text(t, width, has_z) AS CASE WHEN has_z AND t['offset_min'] = 0 THEN 'Z' ELSE
    CASE WHEN t['offset_min'] < 0 THEN '-' ELSE '+' END || printf('%02d', abs(t['offset_min']) // 60) || CASE
        WHEN width = 1 AND t['offset_min'] % 60 = 0 THEN ''
        ELSE printf(CASE WHEN width IN (3, 5) THEN ':%02d' ELSE '%02d' END, abs(t['offset_min']) % 60) END END;
CREATE MACRO timestamp_text(t) AS rtrim(rtrim(
    strftime(local_time(t), '%Y-%m-%dT%H:%M:%S.%f') || CASE WHEN t['nanos'] = 0 THEN '' ELSE nanos_text(t) END,
    '0'), '.') || offset_text(t, 3, true);
CREATE MACRO timestamp_json(t) AS to_json(timestamp_text(t));
CREATE MACRO timestamp_add(t, span) AS from_local_time(local_time(t) + span, t['nanos'], t['offset_min']);
-- A last microsecond that is incomplete does not count.
CREATE MACRO timestamp_diff(part, a, b) AS date_sub(part, local_time(a), b['utc'] + to_microseconds(
    a['offset_min'] * 60000000 + CASE
        WHEN b['nanos'] < a['nanos'] AND b['utc'] > a['utc'] THEN -1
        WHEN b['nanos'] > a['nanos'] AND b['utc'] < a['utc'] THEN 1 ELSE 0 END));
