"""The `auth` settings: the root user, further users, and the OpenID provider."""

from __future__ import annotations

from bleepstore.config.kinds import Flag, FlagOr, Text, secret_setting, setting
from bleepstore.config.paths.relative import FilePath
from bleepstore.config.sections.storage import endpoint
from bleepstore.config.values.addresses import passphrase, printable, token
from bleepstore.config.values.users import User, Users
from bleepstore.util.frozen import frozen_dataclass

DEFAULT_SECRET_KEY = "bleepstore-secret"


@frozen_dataclass
class Auth:
    """Authentication settings.

    A setting such as `secret_key_file` names a file that contains a secret. If it is given, the configuration loader
    reads the corresponding setting (`secret_key`) from that file. The loader also appends the users listed in
    `users_file` to the `users` setting.
    """

    enabled: bool = setting(True, Flag(), "authenticate requests; false: anyone has full access")
    allow_v2: bool | str = setting(
        "presigned",
        FlagOr("presigned"),
        "accept Signature Version 2: true, false, or presigned (only in presigned URLs and forms, where boto3 uses "
        "it by default)",
    )
    access_key: str = setting("bleepstore", Text(printable), "the root user's access key")
    access_key_file: str = setting("", FilePath(), "file to read access_key from")
    secret_key: str = secret_setting(
        "the root user's secret key; the default is accepted only if server.host is a loopback address",
        passphrase,
        DEFAULT_SECRET_KEY,
    )
    secret_key_file: str = setting("", FilePath(), "file to read secret_key from")
    users: tuple[User, ...] = setting(
        (),
        Users(),
        "additional users, such as `[{name: ann, access_key: ann-key, secret_key_file: /run/secrets/ann}]`; secret_key "
        "may replace the file, and id sets the canonical user ID",
        is_secret=True,
    )
    users_file: str = setting("", FilePath(), "file of additional users, one ACCESS_KEY:SECRET_KEY per line")
    admin_token: str = secret_setting(
        "bearer token for the administration API; empty: only signed requests are accepted", token
    )
    admin_token_file: str = setting("", FilePath(), "file to read admin_token from")
    openid_config_url: str = setting(
        "",
        Text(endpoint, drops_login=True),
        "OpenID configuration URL of an identity provider, whose tokens can be exchanged for temporary credentials; "
        "it ends in /.well-known/openid-configuration",
    )
    openid_client_id: str = setting("", Text(), "audience that OpenID tokens must have")
    openid_client_secret: str = secret_setting("the console's secret at the OpenID provider; empty: a public client")
    openid_client_secret_file: str = setting("", FilePath(), "file to read openid_client_secret from")
    openid_scopes: str = setting("openid,profile,email", Text(), "scopes that the console asks for, comma-separated")
    openid_claim_name: str = setting("policy", Text(), "OpenID token claim that lists the user's policies")
    openid_keys_url: str = setting(
        "",
        Text(endpoint, drops_login=True),
        "URL of the OpenID provider's public keys; empty: the jwks_uri in its configuration",
    )
    openid_ca_file: str = setting(
        "", FilePath(), "PEM file of CA certificates for verifying the OpenID provider; empty: the system's CAs"
    )
    openid_token_file: str = setting(
        "",
        FilePath(),
        "file with a bearer token to send to the OpenID provider, as Kubernetes requires; the token may be rotated",
    )
    identity_key: str = secret_setting(
        "passphrase that encrypts the secret keys of users kept in the metadata; empty: use secret_key", passphrase
    )
    identity_key_file: str = setting("", FilePath(), "file to read identity_key from")
    former_identity_key: str = secret_setting(
        "previous identity_key or secret_key; set it for the first start after changing that key", passphrase
    )
    former_identity_key_file: str = setting("", FilePath(), "file to read former_identity_key from")
    spare_identity_key_file: str = setting(
        "",
        FilePath(),
        "file with a random second passphrase, created if missing; with it, a change needs no former_identity_key",
    )

    @property
    def has_default_secret(self) -> bool:
        """Whether root or another configured user has the default secret key, which is public."""
        return DEFAULT_SECRET_KEY in (self.secret_key, *(user.secret_key for user in self.users))
