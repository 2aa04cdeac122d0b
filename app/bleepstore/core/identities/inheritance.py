"""Prevents a caller from gaining privileges by creating or changing an access key.

If the caller's own credentials are restricted by policies or have an expiry, the access key inherits those
restrictions.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import Final

from bleepstore.core.identities.directory import Identities
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identities import AccessKey, Actor, User
from bleepstore.domain.identity_errors import LimitExceeded
from bleepstore.domain.principals import PolicyLimits

# Restrictions per access key; a key created with a restricted key can have one more than its creator.
LIMITS_MAX: Final = 5

_log = logging.getLogger("bleepstore.identities")


def limited(key: AccessKey, by: Actor) -> AccessKey:
    """Return a copy of the access key that is at least as restricted as the credentials of the caller (`by`).

    The copy inherits the policies that restrict the caller, and expires no later than the caller's credentials.

    Raises: LimitExceeded if the key would have more than LIMITS_MAX policies.
    """
    limits = tuple(dict.fromkeys((*_limits_of(by), *key.limits)))
    if len(limits) > LIMITS_MAX:
        raise LimitExceeded(
            f"An access key has at most {LIMITS_MAX} policies, including inherited ones. Use a less restricted key."
        )
    # If the last restriction is a single policy document, store it as the key's own policy, which all clients display.
    has_text = bool(limits) and len(limits[-1]) == 1 and limits[-1][0].startswith("{")
    return replace(
        key,
        policy=limits[-1][0] if has_text else "",
        inherited=limits[:-1] if has_text else limits,
        expires_ms=_earlier(key.expires_ms, by.origin.expires_ms),
    )


def changed(before: AccessKey, after: AccessKey, by: Actor) -> AccessKey:
    """Check that the caller `by` may change an access key from `before` to `after`, and return the key to store.

    Disabling or relabelling a key is always allowed. Any other change could give the caller more privileges, so it is
    rejected if the key is less restricted than the caller's credentials.

    Raises: AccessDenied, LimitExceeded.
    """
    is_unchanged = (after.sealed, after.limits, after.expires_ms) == (before.sealed, before.limits, before.expires_ms)
    if is_unchanged and (before.is_enabled or not after.is_enabled):
        return after
    if _is_less_restricted(before, by):
        # Restricting the key instead of rejecting the change would be secure too, but would break the key's clients.
        raise AccessDenied(
            f"These credentials have a policy or an expiry that the access key {before.name} lacks, so they can only "
            "disable, relabel or delete it. Sign with a key that has neither."
        )
    return limited(after, by)


def switched(identities: Identities, user: User, by: Actor, *, is_enabled: bool) -> User:
    """Return a copy of the user record that is enabled or disabled, according to `is_enabled`.

    Enabling a user reactivates the user's access keys, which could give the caller (`by`) more privileges. This
    function therefore raises AccessDenied if one of those keys is less restricted than the caller's credentials.
    """
    for name in user.keys if is_enabled and not user.is_enabled else ():
        key = identities.find(AccessKey, name)
        if key is not None and key.is_enabled and _is_less_restricted(key, by):
            raise AccessDenied(
                f"These credentials have a policy or an expiry that an access key of {user.name} lacks, so they cannot "
                "enable that user. Sign with a key that has neither."
            )
    return replace(user, is_enabled=is_enabled)


def report(key: str, by: Actor) -> None:
    """Log a warning if the access key `key` has inherited restrictions from the caller `by`.

    The warning is needed because IAM and MinIO clients do not display inherited restrictions.
    """
    policies, expires_ms = len(_limits_of(by)), by.origin.expires_ms
    if policies or expires_ms is not None:
        expires = "never" if expires_ms is None else iso_date(expires_ms)
        fields = {"target": key, "access_key": by.access_key, "policies": policies, "expires": expires}
        _log.warning("access_key.limits_inherited", extra=fields)


def _is_less_restricted(key: AccessKey, by: Actor) -> bool:
    """Return whether the access key is less restricted than the credentials of the caller (`by`).

    That is the case if the key outlives those credentials, or lacks one of the policies that restrict them.
    """
    ends_in_time = _earlier(key.expires_ms, by.origin.expires_ms) == key.expires_ms
    return not ends_in_time or not set(_limits_of(by)) <= set(key.limits)


def _limits_of(by: Actor) -> PolicyLimits:
    return (*by.origin.limits, *by.origin.role_limits)


def _earlier(*moments_ms: int | None) -> int | None:
    """Return the earliest of the given times, where None means never."""
    return min((each for each in moments_ms if each is not None), default=None)
