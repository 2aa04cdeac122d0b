"""The default for optional callbacks."""


def do_nothing(*_: object) -> None:
    pass
