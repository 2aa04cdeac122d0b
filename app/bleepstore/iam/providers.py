"""IAM actions on OpenID Connect providers. A provider's users may assume the roles that trust it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from bleepstore.core.identities import roles
from bleepstore.domain.identities import Provider
from bleepstore.domain.identity_errors import InvalidInput, LimitExceeded, ValidationError
from bleepstore.domain.names import shown
from bleepstore.domain.xml_text import element, escape
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call

URL_MAX_CHARS: Final = 255
CLIENTS_MAX: Final = 100
CLIENT_MAX_CHARS: Final = 255
THUMBPRINTS_MAX: Final = 5


def create_open_id_connect_provider(call: Call) -> str:
    url, tags = call.need("Url"), call.tags()
    name = url.partition("://")[2]
    call.require(call.action, f"oidc-provider/{name}", targets.keys_of_tags(tags))
    _check_url(url)
    found = Provider(
        name=name,
        url=url,
        created_ms=call.request.store.now_ms(),
        clients=_clients(call.members("ClientIDList")),
        thumbprints=_thumbprints(call),
        tags=tags,
    )
    roles.create_provider(call.identities, call.by, found)
    return f"{element('OpenIDConnectProviderArn', found.arn)}{responses.tags(tags) if tags else ''}"


def get_open_id_connect_provider(call: Call) -> str:
    found = targets.provider(call)
    clients = responses.members("ClientIDList", map(escape, found.clients))
    return (
        f"{element('Url', found.name)}{clients}{responses.members('ThumbprintList', found.thumbprints)}"
        f"{responses.date('CreateDate', found.created_ms)}{responses.tags(found.tags)}"
    )


def list_open_id_connect_providers(call: Call) -> str:
    call.require(call.action, "oidc-provider/*")
    found = (element("Arn", provider.arn) for provider in call.identities.all(Provider))
    return responses.members("OpenIDConnectProviderList", found)


def delete_open_id_connect_provider(call: Call) -> None:
    roles.delete_provider(call.identities, call.by, targets.provider(call).name)


def add_client_id_to_open_id_connect_provider(call: Call) -> None:
    client = call.need("ClientID")
    _change(call, lambda provider: replace(provider, clients=_clients([*provider.clients, client])))


def remove_client_id_from_open_id_connect_provider(call: Call) -> None:
    client = call.need("ClientID")

    def without(provider: Provider) -> Provider:
        return replace(provider, clients=tuple(each for each in provider.clients if each != client))

    _change(call, without)


def update_open_id_connect_provider_thumbprint(call: Call) -> None:
    thumbprints = _thumbprints(call)
    _change(call, lambda provider: replace(provider, thumbprints=thumbprints))


def _change(call: Call, edit: Callable[[Provider], Provider]) -> None:
    roles.update_provider(call.identities, call.by, targets.provider(call).name, edit)


def _check_url(url: str) -> None:
    try:
        parts = urlsplit(url)
        is_plain = bool(parts.scheme == "https" and parts.hostname and parts.username is None and parts.port != 0)
    except ValueError:
        is_plain = False
    if not is_plain or parts.query or parts.fragment or not url.isascii() or not url.isprintable():
        raise ValidationError(f"Invalid Open ID Connect Provider URL {shown(url)}. Use https://HOST[:PORT][/PATH].")
    if len(url) > URL_MAX_CHARS:
        raise ValidationError(f"A provider URL must have at most {URL_MAX_CHARS} characters.")


def _clients(found: list[str]) -> tuple[str, ...]:
    if len(found) > CLIENTS_MAX:
        raise LimitExceeded(f"A provider can have at most {CLIENTS_MAX} client ids.")
    if any(not 1 <= len(client) <= CLIENT_MAX_CHARS for client in found):
        raise InvalidInput(f"A client id must have 1 to {CLIENT_MAX_CHARS} characters.")
    return tuple(dict.fromkeys(found))


def _thumbprints(call: Call) -> tuple[str, ...]:
    found = call.members("ThumbprintList")
    if len(found) > THUMBPRINTS_MAX:
        raise LimitExceeded(f"A provider can have at most {THUMBPRINTS_MAX} thumbprints.")
    if any(len(each) != 40 or not each.isascii() or not each.isalnum() for each in found):
        raise InvalidInput("A thumbprint must be a SHA-1 digest with 40 hexadecimal digits.")
    return tuple(found)
