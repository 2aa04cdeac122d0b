"""Policies that release 0.28.1 has stored, and the ids of policies in exports and backups."""

from __future__ import annotations

import itertools
import random
import re
from collections import Counter

import pytest
from botocore.exceptions import ClientError

from bleepstore.bootstrap.policy_review import FEW_MAX
from tests import ROOT
from tests.api.iam.stores import BANK, FOREIGN, OURS, SHOP, TENANTS, IamServer, arn, assuming, old_release, reading
from tests.support.iam_users import policy
from tests.support.tiers import command
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full
ANN = arn("user/ann")


@pytest.fixture
def old(tmp_path):
    return old_release(tmp_path)


@pytest.fixture
def site(start_server, old):
    """A store of 0.28.1, in which `ann` may read the bucket `wages` and assume the role `admin`."""
    site = IamServer(start_server(**old))
    site.ann = site.user("ann")
    site.bucket("wages", reading("Allow", ANN))
    site.role("admin", assuming("Allow", ANN))
    return site


def restart(site, environ=TENANTS, cwd=ROOT):
    """Start the store again, by default with this release. Return a function that lists the affected policies."""
    server = site.server
    server.kill9()
    server.environ, server.cwd, skipped = environ, cwd, len(server.log())
    server.start()
    site.client.cache_clear()
    site.iam = site.client("iam", site.root)
    return lambda: sorted(re.findall("check the policy of (.*?):", server.log()[skipped:]))


def rights(site, keys):
    return site.reads(keys, "wages"), site.assumes(keys, "admin")


def test_the_upgrade_binds_existing_policies(site):
    site.user("gone")
    site.bucket("left", reading("Allow", arn("user/gone")))
    site.role("left", assuming("Allow", arn("user/gone")))
    site.bucket("shared", reading("Allow", arn("user/ann", FOREIGN)))
    site.bucket("denied", reading("Allow"), reading("Deny", arn("user/ann", FOREIGN)))
    site.bucket("exempt", reading("Allow"), reading("Deny", arn("user/ann", FOREIGN), "NotPrincipal"))
    site.bucket("own", reading("Allow", Condition={"StringEquals": {"aws:PrincipalAccount": OURS}}))
    site.bucket("both", reading("Allow", Action=["s3:GetObject", "s3:GetObjectVersion"]))
    site.bucket("versions", reading("Allow", Action="s3:GetObjectVersion"))
    site.delete_user("gone")
    assert [site.reads(site.ann, each) for each in ("shared", "denied", "exempt")] == [True, False, True]

    expected = [*(f"bucket/{each}" for each in ("denied", "exempt", "left", "own", "shared", "versions")), "role/left"]
    assert restart(site)() == expected
    assert rights(site, site.ann) == (True, True)
    assert [site.reads(site.ann, each) for each in ("shared", "denied", "exempt")] == [False, False, False]
    site.iam.update_user(UserName="ann", NewUserName="anna")
    assert not site.reads(site.ann, "denied")
    site.iam.update_user(UserName="anna", NewUserName="ann")
    successor = site.user("gone")
    assert restart(site)() == expected
    assert (site.reads(successor, "left"), site.assumes(successor, "left")) == (False, False)

    site.put_policy("left", reading("Allow", arn("user/gone")))
    assert site.reads(successor, "left")
    assert rights(site, site.replace_user("ann")) == (False, False)
    assert {"bucket/wages", "role/admin"} == set(restart(site)()) - set(expected)


def test_a_store_with_many_buckets_is_reviewed_while_it_serves(site):
    for number in range(FEW_MAX):
        site.bucket(f"foreign-{number:02}", reading("Allow", FOREIGN))
    site.server.workers = 2
    affected = restart(site)
    assert rights(site, site.replace_user("ann")) == (False, False)
    wait_until(lambda: f"bucket/foreign-{FEW_MAX - 1}" in affected(), "the review")
    assert "policy.affected" in site.server.log()
    assert affected().count("bucket/foreign-00") == 1


def test_a_read_only_server_admits_by_name_and_binds_nothing(site, tmp_path):
    restart(site, {**TENANTS, "BLEEPSTORE_SERVER_READ_ONLY": "true"})
    assert site.reads(site.ann, "wages")
    site.server.terminate()
    command(site.server, "export", str(tmp_path / "export"))
    assert not re.search("policy_ids|trust_ids", (tmp_path / "export").read_text())


def test_ids_do_not_count_for_a_text_that_the_old_release_has_stored(site, old):
    restart(site)
    restart(site, **old)
    assert rights(site, site.ann) == (True, True)
    second = site.replace_user("ann")
    site.put_policy("wages", reading("Allow", ANN, Sid="again"))
    site.iam.update_assume_role_policy(RoleName="admin", PolicyDocument=policy(assuming("Allow", ANN, Sid="again")))
    assert restart(site)() == []
    assert rights(site, second) == (True, True)
    assert rights(site, site.replace_user("ann")) == (False, False)


@pytest.mark.parametrize(("save", "load"), [(["export", "--with-secrets"], "import"), (["backup"], "restore")])
def test_exports_and_backups_keep_the_ids(site, start_server, tmp_path, save, load):
    def saved(name):
        site.server.terminate()
        command(site.server, *save, str(tmp_path / name))

    def loaded(name):
        server = site.server
        server.terminate()
        if load == "restore":
            server.data_dir, server.scanned_bytes = tmp_path / f"from-{name}", 0
        command(server, load, *(["--replace"] if load == "import" else []), str(tmp_path / name))
        restart(site)

    saved("old")
    restart(site)
    second = site.replace_user("ann")
    saved("new")
    loaded("old")
    assert rights(site, site.ann) == (True, True)
    assert rights(site, site.replace_user("ann")) == (False, False)
    loaded("new")
    assert rights(site, second) == (False, False)


def test_the_old_release_imports_an_export_with_ids(site, old, tmp_path):
    restart(site)
    site.server.terminate()
    command(site.server, "export", "--with-secrets", export := str(tmp_path / "export"))
    restart(site, **old)
    site.server.terminate()
    command(site.server, "import", "--replace", export)
    restart(site, **old)
    assert rights(site, site.ann) == (True, True)


USERS, ROLES, BUCKETS = ("ann", "bob", "eve"), ("one", "two"), {"roots": None, "shops": SHOP}
PRINCIPALS = [
    *(arn(f"user/{each}", number) for each in (*USERS, "shop") for number in (OURS, OURS, "", FOREIGN)),
    *(arn(f"role/{each}") for each in ROLES),
    f"arn:aws:sts::{OURS}:assumed-role/one/work", OURS, FOREIGN, arn("root"), arn("root", FOREIGN), "*",
]  # fmt: skip
CONDITIONS = [
    {operator: {key: value}}
    for operator in ("StringLike", "StringNotLike")
    for key, values in {
        "aws:PrincipalAccount": (OURS, FOREIGN, "${aws:ResourceAccount}", "?*1*"),
        "aws:ResourceAccount": (OURS, "${aws:PrincipalAccount}"),
        "aws:PrincipalArn": (arn("user/shop"), arn("*"), arn("user/b*", "*")),
    }.items()
    for value in values
]


class Twins:
    """Two stores that get the same changes. The first decides which are valid, and only the second stays on 0.28.1."""

    def __init__(self, sites, seed):
        self.sites, self.random = sites, random.Random(seed)
        self.users = {}  # the keys in both stores, by the user's present name
        self.roles = set()

    def both(self, change):
        try:
            first = change(self.sites[0])
        except ClientError as error:
            if not error.response["Error"]["Code"].startswith("Malformed"):
                raise
            return None
        return first, change(self.sites[1])

    def statements(self, make):
        found = []
        for effect in ("Allow", *self.random.choices(("Allow", "Deny"), k=self.random.randrange(3))):
            who = self.random.choice(PRINCIPALS) if self.random.random() < 0.75 else "*"
            more = {"Condition": self.random.choice(CONDITIONS)} if who == "*" or self.random.random() < 0.2 else {}
            if make is reading and effect == "Deny" and self.random.random() < 0.4:
                more["key"] = "NotPrincipal"
            found.append(make(effect, who, **more))
        return found

    def change_a_user(self):
        name, other = self.random.sample(USERS, 2)
        reads_all = self.random.random() < 0.5
        if name not in self.users:
            self.users[name] = self.both(lambda site: site.user(name, reads_all=reads_all))
        elif other not in self.users:
            self.both(lambda site: site.iam.update_user(UserName=name, NewUserName=other))
            self.users[other] = self.users.pop(name)
        elif self.random.random() < 0.5:
            self.users[name] = self.both(lambda site: site.replace_user(name, reads_all=reads_all))
        else:
            self.both(lambda site: site.delete_user(name))
            del self.users[name]

    def change_a_role(self):
        name, text = self.random.choice(ROLES), policy(assuming("Allow", OURS), *self.statements(assuming))
        if name not in self.roles:
            if self.both(lambda site: site.iam.create_role(RoleName=name, AssumeRolePolicyDocument=text)):
                self.roles.add(name)
        elif self.random.random() < 0.5:
            self.both(lambda site: site.iam.update_assume_role_policy(RoleName=name, PolicyDocument=text))
        else:
            self.both(lambda site: site.iam.delete_role(RoleName=name))
            self.roles.remove(name)

    def change_a_bucket(self):
        name, statements = self.random.choice(list(BUCKETS)), self.statements(reading)
        self.both(lambda site: site.put_policy(name, *statements, owner=BUCKETS[name]))

    def change(self):
        self.random.choice((self.change_a_user, self.change_a_user, self.change_a_role, *[self.change_a_bucket] * 2))()

    def answers(self, at):
        """Return which requests a store allows."""
        site, found = self.sites[at], {}
        callers = {"root": site.root, "shop": SHOP, "bank": BANK} | {
            name: keys[at] for name, keys in self.users.items()
        }
        for (name, keys), role in itertools.product(list(callers.items()), sorted(self.roles)):
            found[name, role] = site.assumes(keys, role)
            if name == "root" and found[name, role]:
                callers[f"role/{role}"] = site.session(keys, role)
        return found | {(name, each): site.reads(keys, each) for name, keys in callers.items() for each in BUCKETS}


@pytest.mark.timeout(1_200)
@pytest.mark.parametrize(("seed", "steps"), [(1, 120), pytest.param(2, 2_000, marks=pytest.mark.nightly)])
def test_no_request_is_allowed_that_the_old_release_denied(start_server, old, seed, steps):
    """The first store changes releases now and then, so that each release finds policies of the other.

    The test fails if an Allow needs only the id, or a tenant's new number alone decides a condition.
    """
    twins, outcomes = Twins([IamServer(start_server(**old)) for _ in range(2)], seed), Counter()
    for name, owner in BUCKETS.items():
        twins.both(lambda site, name=name, owner=owner: site.bucket(name, owner=owner))
    for step in range(steps):
        if step % 40 == 0:
            restart(twins.sites[0], **old)
            for _ in range(20):
                twins.change()
            restart(twins.sites[0])
        twins.change()
        now, before = twins.answers(0), twins.answers(1)
        assert [request for request, is_allowed in now.items() if is_allowed and not before.get(request)] == [], step
        outcomes.update((before[request], is_allowed) for request, is_allowed in now.items() if request in before)
    assert all(outcomes[each] for each in ((True, True), (True, False), (False, False))), outcomes
