"""The extra rights of a policy that names a Replicate action without a wildcard. Source: specs/replicas.md."""

from __future__ import annotations

from dataclasses import fields
from typing import Final

from bleepstore.domain.principals import Principal

# The Replicate action that stands in for each ordinary one, in lower case.
STAND_INS: Final = {
    "s3:putobject": "s3:replicateobject",
    "s3:abortmultipartupload": "s3:replicateobject",
    "s3:putobjectacl": "s3:replicateobject",
    "s3:putobjectversionacl": "s3:replicateobject",
    "s3:putobjectretention": "s3:replicateobject",
    "s3:bypassgovernanceretention": "s3:replicateobject",  # asked only to turn GOVERNANCE into COMPLIANCE
    "s3:putobjectlegalhold": "s3:replicateobject",
    "s3:putobjecttagging": "s3:replicatetags",
    "s3:putobjectversiontagging": "s3:replicatetags",
    "s3:deleteobject": "s3:replicatedelete",
}


class ReplicaSender(Principal):
    """A caller for whom an Allow that names a Replicate action also allows the actions that it stands in for."""

    __slots__ = ()

    @classmethod
    def of(cls, caller: Principal) -> ReplicaSender:
        return cls(*(getattr(caller, each.name) for each in fields(caller)))
