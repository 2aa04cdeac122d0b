"""Changes of the values: mistakes are refused, and users and keys change while the pod keeps running."""

from __future__ import annotations

import json

import pytest

from tests.packaging.helm.charts import MAJORS, Refused
from tests.packaging.kubernetes.releases import NAME, POD, Release, Version
from tests.support.waiting import wait_until

pytestmark = pytest.mark.image


def users(*names: str, policy: str = "readwrite", **more: dict[str, str]) -> str:
    """Return the flag for these users, whose secrets are those of `Release.working`."""
    entries = {name: {"secretKey": f"{name}-secret-text"} for name in names} | more
    return "--set-json=users=" + json.dumps([{"accessKey": n, "policy": policy, **each} for n, each in entries.items()])


def in_secret(name: str, key: str) -> dict[str, str]:
    return {"existingSecret": name, "existingSecretKey": key}


@pytest.mark.parametrize("major", MAJORS)
def test_a_mistake_fails_the_upgrade_and_the_old_pod_serves_on(major: int, release: Release) -> None:
    release.helm_major = major
    release.upgrade(users("bob"))
    release.kubectl("create", "secret", "generic", "keys", "--from-literal=short=1234")
    moved = [{"accessKey": "bob", "name": "robert", "secretKey": "bob-secret-text", "policy": "readwrite"}]
    mistakes = {
        users("bob", policy="readwrit"): "readwrit",
        f"--set-json=users={json.dumps(moved)}": "belongs to bob, not to robert",
        users(eve=in_secret("kesy", "short")): "the Secret kesy does not exist",
        users(eve=in_secret("keys", "long")): "the Secret keys has no entry long",
        users(eve=in_secret("keys", "short")): r"keys\[0\]: .*secret",
        "--set=backup.existingClaim=backups": "the PersistentVolumeClaim backups does not exist",
        "--set=config.server.trusted_proxies={10.0.0.0/99}": "server.trusted_proxies",
    }
    with release.undisturbed():
        before = release.get("configmaps")
        for flag, message in mistakes.items():
            with pytest.raises(Refused, match=message):
                release.upgrade(flag)
        assert release.get("configmaps") == before
        release.upgrade(users("bob"))
        with pytest.raises(Refused, match=r"server\.trusted_proxies"):
            release.helm("rollback", "s3")  # to the last of the mistakes
        assert release.working("bob") == {"bob"}


@pytest.mark.parametrize("major", MAJORS)
def test_keys_follow_the_values_without_a_restart(major: int, release: Release) -> None:
    release.helm_major = major
    release.upgrade()
    by_hand = ":".join(release.fill())
    release.wait_for_jobs()
    release.kubectl("create", "secret", "generic", "keys", "--from-literal=eve=eve-secret-text")
    key, secret = by_hand.split(":")
    accounts = [
        {"accessKey": each, "secretKey": text, "user": "ann"}
        for each, text in [(key, secret), ("tool", "tool-secret-text")]
    ]
    known = ("bob", "eve", "tool", by_hand)
    with release.undisturbed():
        # Only the running server knows the user ann.
        release.upgrade(users("bob", eve=in_secret("keys", "eve")), f"--set-json=svcaccts={json.dumps(accounts)}")
        assert release.working(*known) == set(known)
        release.upgrade(users("bob"))
        assert release.working(*known) == {"bob", by_hand}
        release.helm("rollback", "s3")
        assert release.working(*known) == set(known)
        release.helm("rollback", "s3", "1")
        release.wait_for_jobs()
        assert release.working(*known) == {by_hand}
    release.assert_serves([key, secret])


def test_helm_3_can_roll_back_a_refused_upgrade(release: Release) -> None:
    release.helm_major = 3
    release.upgrade("--wait", "--wait-for-jobs")
    with release.undisturbed():
        with pytest.raises(Refused, match=r"(?s)readwrit.*has been rolled back"):
            release.upgrade("--atomic", users("bob", policy="readwrit"))
        release.upgrade(users("bob"))
        assert release.working("bob") == {"bob"}


def test_keys_follow_renderings_without_the_cluster(release: Release) -> None:
    release.values.append("auth.secretKey=the-secret-of-root")
    release.apply(users("bob", "eve"))
    release.wait_for_jobs()
    with release.undisturbed():
        for names in (["bob"], []):
            release.apply(users(*names))
            release.wait_for_jobs()
            assert release.working("bob", "eve") == set(names)

        # The manual's steps run the check alone, as Argo CD does.
        selector = "--selector=app.kubernetes.io/component=check"
        release.kubectl("delete", "jobs", selector, "--cascade=foreground")
        release.apply(users("bob", policy="readwrit"), "--show-only=templates/check.yaml")
        release.until("", "wait", "jobs", selector, "--for=condition=Failed")
        assert "readwrit" in release.kubectl("logs", selector)


def test_the_keys_of_an_earlier_chart_are_revoked_too(release: Release, earlier: Version) -> None:
    release.upgrade(users("bob", "eve"), "--set=identitiesJob.enabled=false", to=earlier)
    keys = release.fill()
    release.upgrade(users("bob", "eve"))
    release.wait_for_rollout()
    with release.undisturbed():
        release.upgrade(users("bob"))
        assert release.working("bob", "eve") == {"bob"}
    release.assert_serves(keys)


def test_a_store_without_a_volume_keeps_its_objects_and_gets_its_users_back(release: Release) -> None:
    release.values.append("persistence.enabled=false")
    release.upgrade()
    release.wait_for_rollout()
    with release.undisturbed():
        release.upgrade(users("bob", "eve"))
        release.upgrade(users("eve"))
        assert release.working("bob", "eve") == {"eve"}
    release.kubectl("delete", "pod", POD)
    release.wait_for_rollout()
    assert release.working("bob", "eve") == {"eve"}


def test_a_cluster_is_checked_and_gets_its_keys_without_a_restart(release: Release) -> None:
    release.values.append("mode=cluster,replicas=3,cluster.antiAffinity=none")
    release.upgrade(users("bob"))
    release.wait_for_rollout()
    before = release.get(f"statefulset/{NAME}")["spec"]
    with pytest.raises(Refused, match="readwrit"):
        release.upgrade(users("eve", policy="readwrit"))
    release.upgrade(users("eve"))
    wait_until(lambda: release.working("bob", "eve") == {"eve"}, "this node to see what the Job has changed")
    assert release.get(f"statefulset/{NAME}")["spec"] == before


def test_without_the_job_a_restart_revokes_the_last_key(release: Release) -> None:
    release.values.append("identitiesJob.enabled=false")
    release.upgrade(users("bob"))
    release.wait_for_rollout()
    assert release.working("bob") == {"bob"}
    with release.undisturbed(), pytest.raises(Refused, match="readwrit"):
        release.upgrade(users("bob", policy="readwrit"))
    release.upgrade(users())
    release.wait_for_rollout()
    assert release.working("bob") == set()
