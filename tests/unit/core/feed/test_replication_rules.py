"""A bucket's replication rules are saved only while their consumer is subscribed."""

from __future__ import annotations

import pytest

from bleepstore.core.feed.subscriptions import RENEW_EVERY_S, last_subscription
from bleepstore.domain.config.replication import S3_ARN, Configuration, Destination, Rule, consumer_name
from bleepstore.domain.types import Bucket, NewBucket, Versioning
from bleepstore.replication.config import configuration, local_id, put_configuration
from tests.unit.core.world import BUCKET, OWNER, World

RULES = Configuration("", (Rule("all", True, Destination(f"{S3_ARN}other"), has_old_form=True),))


@pytest.mark.parametrize(("attempt_s", "is_renewed"), [(0.0, False), (RENEW_EVERY_S, True)])
def test_a_conflict_repeats_the_subscription_only_if_that_is_old(attempt_s: float, is_renewed: bool) -> None:
    world, subscriptions = World(), []
    metadata = world.metadata
    metadata.create_bucket(NewBucket("other", OWNER, "us-east-1", world.now_ms()), world.op())
    metadata.set_versioning("other", Versioning.ENABLED, world.op())
    metadata.set_versioning(BUCKET, Versioning.ENABLED, world.op())
    outdated, name = metadata.bucket(BUCKET), consumer_name(BUCKET, local_id(metadata.bucket("other")))
    metadata.put_document(BUCKET, "tagging", "[]", world.op())

    def permit(_destination: Bucket, _rule: Rule) -> None:
        subscriptions.append(last_subscription(world.store, name))
        world.seconds += attempt_s

    put_configuration(world.store, outdated, RULES, permit)
    before, after_first_attempt = subscriptions
    assert before is None
    assert after_first_attempt is not None
    assert (last_subscription(world.store, name) != after_first_attempt) is is_renewed
    assert configuration(metadata.bucket(BUCKET)).rules[0].id == "all"
