"""The OpenID Connect provider that is set in the server's configuration."""

from __future__ import annotations

from typing import Final, NamedTuple

WELL_KNOWN: Final = "/.well-known/openid-configuration"


class OpenId(NamedTuple):
    """The values of the `auth.openid_*` settings."""

    config_url: str
    client_id: str
    claim_name: str
    keys_url: str = ""
    ca_file: str = ""
    token_file: str = ""

    @property
    def name(self) -> str:
        """The provider's default name in ARNs, which is derived from `config_url`.

        For example, "https://example.com/.well-known/openid-configuration" gives "example.com". The issuer name that
        the provider itself reports may differ.
        """
        return self.config_url.partition("://")[2].removesuffix(WELL_KNOWN)
