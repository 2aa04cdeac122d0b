"""What a bucket policy says, worked out from its JSON anew for each question: slow, short, and the measure for the real one."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from bleepstore.domain.policy.model import Verdict
from bleepstore.domain.principals import Principal

Values = Mapping[str, tuple[str, ...]]

VARIABLE = re.compile(r"\$\{([^{}]+)\}")
COMPARED: dict[str, Callable[[float, float], bool]] = {
    "Equals": lambda left, right: left == right,
    "LessThan": lambda left, right: left < right,
    "LessThanEquals": lambda left, right: left <= right,
    "GreaterThan": lambda left, right: left > right,
    "GreaterThanEquals": lambda left, right: left >= right,
}


def verdict(document: Mapping[str, Any], who: Principal, action: str, resource: str, values: Values) -> Verdict:
    effects = {each["Effect"] for each in document["Statement"] if is_about(each, who, action, resource, values)}
    return Verdict.DENIED if "Deny" in effects else Verdict.ALLOWED if effects else Verdict.SILENT


def is_about(statement: Mapping[str, Any], who: Principal, action: str, resource: str, values: Values) -> bool:
    def chosen(name: str, is_it: Callable[[Any], bool]) -> bool:
        if name in statement:
            return any(map(is_it, listed(statement[name])))
        return not any(map(is_it, listed(statement[f"Not{name}"])))

    return (
        chosen("Principal", lambda principal: is_meant(principal, who))
        and chosen("Action", lambda text: is_like(text.lower(), action.lower(), {}))
        and chosen("Resource", lambda text: is_like(text.removeprefix("arn:aws:s3:::"), resource, values))
        and all(
            holds(operator, found(values, key), listed(wanted), values)
            for operator, keys in statement.get("Condition", {}).items()
            for key, wanted in keys.items()
        )
    )


def listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def is_meant(principal: Any, who: Principal) -> bool:
    """Of the forms that `documents` in test_equality.py writes."""
    if principal == "*":
        return True
    names = listed(principal["AWS"])
    return "*" in names or (not who.is_anonymous and (who.id in names or f"arn:aws:iam:::user/{who.name}" in names))


def found(values: Values, key: str) -> tuple[str, ...] | None:
    return values.get(key.lower())


def variable(inner: str, values: Values) -> str | None:
    if inner in ("*", "?", "$"):
        return inner
    name, comma, default = inner.partition(",")
    value = found(values, name.strip())
    return value[0] if value is not None and len(value) == 1 else default.strip(" '") if comma else None


def expanded(text: str, values: Values, plain: Callable[[str], str], literal: Callable[[str], str]) -> str | None:
    """`plain` is applied to what stands between variables, `literal` to their values."""
    parts = []
    for number, part in enumerate(VARIABLE.split(text)):
        value = variable(part, values) if number % 2 else part
        if value is None:
            return None
        parts.append(literal(value) if number % 2 else plain(value))
    return "".join(parts)


def is_like(pattern: str, text: str, values: Values) -> bool:
    def wild(part: str) -> str:
        return re.escape(part).replace(r"\*", ".*").replace(r"\?", ".")

    expression = expanded(pattern, values, wild, re.escape)
    return expression is not None and re.fullmatch(expression, text, re.DOTALL) is not None


def holds(operator: str, given: tuple[str, ...] | None, wanted: list[Any], values: Values) -> bool:
    over, _, name = operator.rpartition(":")
    if_exists = name.endswith("IfExists")
    name = name.removesuffix("IfExists")
    if name == "Null":
        return any((given is None) == (str(text).lower() == "true") for text in wanted)
    negates = "Not" in name

    def fits(value: str) -> bool:
        texts = [str(text).lower() if isinstance(text, bool) else str(text) for text in wanted]
        return any(equals(name.replace("Not", ""), text, value, values) for text in texts) != negates

    if over == "ForAllValues":
        return all(map(fits, given or ()))
    if over == "ForAnyValue":
        return any(map(fits, given or ()))
    return (if_exists or negates) if given is None else all(map(fits, given))


def equals(operator: str, text: str, value: str, values: Values) -> bool:
    """One value of the policy and one of the request."""
    if operator in ("StringLike", "ArnLike", "ArnEquals"):
        return is_like(text, value, values)
    wanted = expanded(text, values, str, str)
    if wanted is None:
        return False
    if operator in ("StringEqualsIgnoreCase", "Bool"):
        return wanted.casefold() == value.casefold()
    if operator == "IpAddress":
        return is_in(wanted, value)
    kind = next((kind for kind in ("Numeric", "Date") if operator.startswith(kind)), None)
    if kind is None:
        return wanted == value
    read = number if kind == "Numeric" else moment
    left, right = read(value), read(wanted)
    return left is not None and right is not None and COMPARED[operator.removeprefix(kind)](left, right)


def is_in(network: str, address: str) -> bool:
    try:
        asked = ipaddress.ip_address(address)
        mapped = getattr(asked, "ipv4_mapped", None)
        return (mapped or asked) in ipaddress.ip_network(network, strict=False)
    except ValueError:
        return False


def number(text: str) -> float | None:
    try:
        return float(text)
    except ValueError:
        return None


def moment(text: str) -> float | None:
    if text.isdigit():
        return float(text)
    try:
        read = datetime.fromisoformat(text)
    except ValueError:
        return None
    return (read if read.tzinfo else read.replace(tzinfo=UTC)).timestamp()
