"""A blueprint whose routes also declare the S3 sub-resource and the IAM action.

    bp = S3Blueprint("object_tagging")

    @bp.put("/<bucket>/<key:key>", subresource="tagging", action="s3:PutObjectTagging")
    def put_object_tagging(request: S3Request) -> S3Response: ...

A view is named after its operation, in snake_case, and receives an authenticated and authorised `S3Request`.
s3/flask_app/blueprints.py creates a Flask blueprint from each `S3Blueprint`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partialmethod

from bleepstore.core.mode import Effect
from bleepstore.s3.routing.router import View
from bleepstore.s3.routing.rule import Level, Needs, Rule

_EFFECTS = {"GET": Effect.READ, "HEAD": Effect.READ, "PUT": Effect.WRITE, "POST": Effect.WRITE, "DELETE": Effect.WRITE}


class S3Blueprint:
    def __init__(self, name: str) -> None:
        self.name = name
        self.rules: list[Rule] = []

    def operation(
        self,
        method: str,
        path: str,
        *,
        action: str,
        effect: Effect | None = None,
        subresource: str = "",
        version_action: str = "",
        needs: Needs | None = None,
        parameters: Sequence[str] = (),
        copies: bool = False,
        query: tuple[str, str] | None = None,
        listing: tuple[str, str] | None = None,
        name: str = "",
    ) -> Callable[[View], View]:
        """Return a decorator that registers a view for an S3 operation.

        `needs` specifies which metadata is looked up before the view is called. The default is `Needs.BUCKET`, or
        `Needs.NOTHING` for operations whose path has no bucket. An operation that does not have its method's usual
        `effect`, such as a query by POST, must name its own.
        """
        level = Level.OBJECT if "<key:" in path else Level.BUCKET if "<bucket>" in path else Level.SERVICE

        def register(view: View) -> View:
            operation = name or "".join(word.capitalize() for word in view.__name__.split("_"))
            self.rules.append(
                Rule(
                    operation=operation,
                    method=method,
                    level=level,
                    action=action,
                    effect=_EFFECTS[method] if effect is None else effect,
                    view=view,
                    subresource=subresource,
                    needs=needs or (Needs.NOTHING if level is Level.SERVICE else Needs.BUCKET),
                    parameters=frozenset(parameters),
                    version_action=version_action,
                    copies=copies,
                    query=query,
                    listing=listing,
                    path=path,
                )
            )
            return view

        return register

    def on_version(
        self, method: str, subresource: str, *, action: str, version_action: str = "", parameters: Sequence[str] = ()
    ) -> Callable[[View], View]:
        """Like `operation`, for a sub-resource of the version that the key and the optional `versionId` select."""
        return self.operation(
            method,
            "/<bucket>/<key:key>",
            action=action,
            subresource=subresource,
            version_action=version_action,
            needs=Needs.VERSION,
            parameters=("versionId", *parameters),
        )

    get = partialmethod(operation, "GET")
    head = partialmethod(operation, "HEAD")
    put = partialmethod(operation, "PUT")
    post = partialmethod(operation, "POST")
    delete = partialmethod(operation, "DELETE")
