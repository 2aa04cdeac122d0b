"""How the keys of `mc admin config set notify_KIND` become a target. No test here connects to one."""

import pytest

from bleepstore.admin.minio.target_keys import changed, public_keys
from bleepstore.admin.state_file import catalogue, plan
from bleepstore.config.state_file.schema import conformed
from bleepstore.config.values.targets import TYPES, parse_target
from bleepstore.events.notifications import targets
from tests.support.components import require_python
from tests.support.workspaces import in_memory

HOOK = {"name": "n", "type": "webhook", "url": "https://a.invalid", "auth_token": "s3cret"}


def keys(line):
    return dict(pair.split("=") for pair in line.split())


@pytest.mark.full
@pytest.mark.parametrize(
    ("kind", "line", "options"),
    [
        ("webhook", "endpoint=http://a.invalid/s3cret queue_limit=9 client_cert=", {"url": "http://a.invalid/s3cret"}),
        ("redis", "address=a.invalid:1 key=k user=u password=s3cret", {"format": "namespace", "username": "u"}),
        ("amqp", "url=amqp://u:s3cret@a.invalid exchange=e durable=on internal=off", {"durable": True}),
        ("nats", "address=nats://a.invalid:1 subject=s tls=on token=s3cret", {"url": "tls://a.invalid:1"}),
        (
            "kafka",
            "brokers=a.invalid:1,b.invalid:1 topic=t sasl=on sasl_username=u sasl_password=s3cret "
            "sasl_mechanism=sha512 compression_codec=gzip tls=off tls_skip_verify=on",
            {"sasl_mechanism": "scram-sha-512", "compression": "gzip"},
        ),
    ],
)
def test_a_target_reads_back_without_secrets_for_mc_and_for_a_state_file(kind, line, options):
    require_python(TYPES[kind.replace("amqp", "rabbitmq")].module or "http")
    entry = changed(kind, "1", None, keys(line))
    assert entry.items() >= options.items()
    shown = public_keys(kind, parse_target(entry))
    assert changed(kind, "1", entry, shown) == changed(kind, "1", entry, {}) == entry
    with in_memory({}) as space:
        targets.declare(space.store, f"1:{entry['type']}", entry)
        state = catalogue.dump(space, with_secrets=False)
        assert plan.apply(space, conformed(state), prunes=True) == plan.Result()
        assert "s3cret" not in f"{shown} {state} {targets.revision(space.store)}"


@pytest.mark.parametrize(
    ("kind", "old", "line", "cause"),
    [
        ("webhook", None, "auth_token=s3cret", "endpoint is missing"),
        ("webhook", None, "endpoint=file:///s3cret", "endpoint: expected a URL"),
        ("webhook", HOOK, "client_cert=s3cret", "client_cert names a file"),
        ("webhook", HOOK, "auth_token_file=s3cret", "auth_token_file.* is unknown"),
        ("webhook", HOOK, "enable=off", "enable=off"),
        ("webhook", HOOK, "endpoint=https://b.invalid", "give auth_token again"),
        ("webhook", HOOK, "endpoint=https://b.invalid auth_token=********", "give auth_token again"),
        ("webhook", HOOK | {"signing_secret": "s3cret"}, "auth_token=new", "cannot keep the target's signing_secret"),
        ("kafka", None, "tls=on tls_skip_verify=on", "tls_skip_verify is not supported"),
        ("nats", None, "address=tls://a.invalid:1 tls_skip_verify=on", "tls_skip_verify is not supported"),
        ("kafka", None, "sasl_mechanism=gssapi", "sasl_mechanism: expected"),
    ],
)
def test_keys_that_cannot_be_honoured_are_refused_by_name(kind, old, line, cause):
    with pytest.raises(ValueError, match=cause) as raised:
        changed(kind, "n", old, keys(line))
    assert "s3cret" not in str(raised.value)
