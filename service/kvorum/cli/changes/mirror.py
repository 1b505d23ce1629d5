"""The `kvorum mirror` command."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from kvorum.cli.keys.starred_prefixes import check_starred
from kvorum.cli.parsers.mirror import MirrorArguments
from kvorum.cli.session import connect, options_of, reports_errors
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console
from kvorum.client.errors import Unavailable
from kvorum.file_mirror.definition import define
from kvorum.file_mirror.once import run_once
from kvorum.file_mirror.running import Service
from kvorum.util.text import printable


@reports_errors
def run_mirror(arguments: MirrorArguments, console: Console) -> None:
    definition = define(
        arguments.prefix,
        arguments.file,
        template=arguments.template,
        schema=arguments.schema,
        check=arguments.check,
        reload=arguments.reload,
        allows_empty=arguments.allow_empty,
    )
    for warning in definition.warnings:
        console.warn(printable(f"warning: {warning}"))
    with (
        connect(arguments.connection, options_of(arguments.connection)) as client,
        _logging_to(console),
        graceful_termination(),
    ):
        with suppress(Unavailable):  # A mirror also starts in an outage.
            check_starred(client, definition.prefix)
        if arguments.once:
            run_once(client, definition)
            return
        with suppress(KeyboardInterrupt):  # A signal is the normal way to stop a service.
            Service(client, definition).run()


class _ConsoleHandler(logging.Handler):
    def __init__(self, console: Console) -> None:
        super().__init__()
        self._console = console

    def emit(self, record: logging.LogRecord) -> None:
        label = "warning: " if record.levelno >= logging.WARNING else ""
        self._console.warn(label + self.format(record))


@contextmanager
def _logging_to(console: Console) -> Iterator[None]:
    logger = logging.getLogger("kvorum")
    level = logger.level
    handler = _ConsoleHandler(console)
    logger.addHandler(handler)
    logger.setLevel(logging.INFO)
    try:
        yield
    finally:
        logger.setLevel(level)
        logger.removeHandler(handler)
