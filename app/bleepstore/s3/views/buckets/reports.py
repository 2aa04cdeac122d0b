"""The routes of inventory, analytics and metrics configurations. s3/reports.py has the views, loaded on first use."""

from __future__ import annotations

from bleepstore.s3.request import S3Request, S3Response
from bleepstore.s3.routing.blueprint import S3Blueprint

bp = S3Blueprint("reports")


def _view(request: S3Request) -> S3Response:
    from bleepstore.s3.reports import VIEWS

    return VIEWS[request.rule.method](request)


for _kind in ("Analytics", "Inventory", "Metrics"):
    for _verb, _action, _parameters in (
        ("Get", "Get", ("id", "continuation-token")),  # without an id, this lists the configurations
        ("Put", "Put", ("id",)),
        ("Delete", "Put", ("id",)),
    ):
        bp.operation(
            _verb.upper(),
            "/<bucket>",
            name=f"{_verb}Bucket{_kind}Configuration",
            action=f"s3:{_action}{_kind}Configuration",
            subresource=_kind.lower(),
            parameters=_parameters,
        )(_view)
