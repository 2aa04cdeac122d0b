"""IAM actions for features that this server lacks, such as passwords, MFA devices and certificates.

They return an empty list or NoSuchEntity, because tools check for these resources before they delete a user.
"""

from __future__ import annotations

from functools import partial

from bleepstore.domain.identities import User
from bleepstore.domain.identity_errors import NoSuchEntity
from bleepstore.iam import responses, targets
from bleepstore.iam.call import Call


def _none_of_user(name: str, call: Call) -> str:
    targets.target(call, User, or_caller=True)
    return f"{responses.members(name, ())}{responses.rest('')}"


def _none(name: str, call: Call) -> str:
    call.require(call.action, "*")
    return f"{responses.members(name, ())}{responses.rest('')}"


list_mfa_devices = partial(_none_of_user, "MFADevices")
list_ssh_public_keys = partial(_none_of_user, "SSHPublicKeys")
list_signing_certificates = partial(_none_of_user, "Certificates")
list_service_specific_credentials = partial(_none_of_user, "ServiceSpecificCredentials")
list_account_aliases = partial(_none, "AccountAliases")
list_instance_profiles = partial(_none, "InstanceProfiles")
list_saml_providers = partial(_none, "SAMLProviderList")
list_server_certificates = partial(_none, "ServerCertificateMetadataList")
list_virtual_mfa_devices = partial(_none, "VirtualMFADevices")


def get_login_profile(call: Call) -> str:
    user = targets.target(call, User, or_caller=True)
    raise NoSuchEntity(f"Login Profile for User {user.name} cannot be found.")


delete_login_profile = get_login_profile


def get_account_password_policy(call: Call) -> str:
    call.require(call.action, "*")
    raise NoSuchEntity("The Password Policy cannot be found. Users of this server have no passwords.")
