"""Admin API views for the declared state. They import the code that applies it on first use."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import flask

from bleepstore.admin.call import allowed, call
from bleepstore.admin.state_file import bodies
from bleepstore.config.state_file.schema import manager_of
from bleepstore.core.mode import Effect
from bleepstore.metadata import properties

if TYPE_CHECKING:
    from bleepstore.admin.state_file.workspace import Workspace

bp = flask.Blueprint("declared", __name__, url_prefix="/state")


@bp.get("")
@allowed(Effect.READ, "admin:ExportIAM")
def get_state() -> flask.Response:
    from bleepstore.admin.state_file import access, catalogue

    access.require_root(call().permissions, "read the whole state")
    with_secrets = call().query("secrets").text("secrets") == "true"
    if with_secrets:
        call().identities.log(call().by, "ExportSecrets", "")
    state = catalogue.dump(_workspace(), with_secrets=with_secrets)
    return _unsorted({"store": properties.STORE_ID.read(call().store.metadata), "state": state})


@bp.post("")
@allowed(Effect.WRITE, "admin:GetPolicy", "admin:GetUser", "admin:ListServiceAccounts")
def apply_state() -> flask.Response:
    from bleepstore.admin.state_file import access, managed_keys

    fields, space = bodies.offload(bodies.fields_of, call().body), _workspace()
    if fields.flag("prune"):
        access.require_root(call().permissions, "prune")
    document = fields.mapping("state") or {}
    access.authorise_sections(call().permissions, document)
    state = bodies.offload(bodies.state_of, document)
    access.authorise(call().permissions, space, state)
    if manager := manager_of(document):
        access.require_root(call().permissions, "apply a state with a manager")
    prunes, is_dry = bool(fields.flag("prune")), bool(fields.flag("dry_run"))
    result = managed_keys.apply(space, state, manager, prunes=prunes, is_dry=is_dry)
    return _unsorted({key: [each._asdict() for each in found] for key, found in vars(result).items()})


@bp.post("/seeds/<bucket>")
@allowed(Effect.WRITE, "admin:ImportBucketMetadata")
def find_missing_seeds(bucket: str) -> dict[str, Any]:
    from bleepstore.admin.state_file import access, seeds

    access.require_root(call().permissions, "apply seeds")
    return {"keys": seeds.missing(_workspace(), bucket, call().fields("keys").texts("keys"))}


@bp.put("/seeds/<bucket>")
@allowed(Effect.WRITE, "admin:ImportBucketMetadata")
def put_seed(bucket: str) -> dict[str, Any]:
    from bleepstore.admin.state_file import access, seeds

    access.require_root(call().permissions, "apply seeds")
    return {"created": seeds.put(seeds.marking(_workspace()), bucket, call().query("key").need("key"), call().body)}


def _workspace() -> Workspace:
    from bleepstore.admin.state_file.workspace import Workspace

    return Workspace(call().store, call().by, call().server.record)


def _unsorted(document: object) -> flask.Response:
    """Flask would sort the keys, but an entry is easier to read if it begins with its name."""
    return flask.Response(bodies.offload(bodies.encoded, document), mimetype="application/json")
