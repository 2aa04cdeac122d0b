"""Makes `app`, the name of `bleepstore` in earlier releases, importable if nobody else has a module of that name.

bleepstore-former-name.pth imports this at the start of every Python in the environment. So it lies outside the package,
and imports nothing until `app` is asked for.

pytest warns about each module of a plugin's distribution that is already imported, unless it says PYTEST_DONT_REWRITE.
"""

import sys


class LastResort:
    """The finder and loader of `app`."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> object:
        if name != "app":
            return None
        from importlib.util import find_spec, spec_from_loader

        # Finders that were added after this one, as for editable installations, come first too.
        for finder in sys.meta_path[sys.meta_path.index(self) + 1 :]:
            if hasattr(finder, "find_spec") and (spec := finder.find_spec(name, path, target)) is not None:
                return spec
        return spec_from_loader(name, self, is_package=True) if find_spec("bleepstore") else None

    def create_module(self, spec: object) -> None:
        return None

    def exec_module(self, module: object) -> None:
        from bleepstore.util import legacy_imports

        legacy_imports.warn(stacklevel=2)
        legacy_imports.accept_former_name()  # replaces `module` in sys.modules, where the import takes its result from


sys.meta_path.append(LastResort())
