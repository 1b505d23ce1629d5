"""The imports that a node never needs, which cost memory.

A node loads all that it can need before it serves. A later import would stall the event loop, and
could mix two releases of a package that was upgraded meanwhile. The imports below are lazy only
because nothing uses them once the node serves. tests/integration/app/test_imports.py checks that.
"""

from collections.abc import Container

from kvorum.util.lazy_imports import EVERYTHING

_UNUSED: dict[str, Container[str]] = {
    "kvorum.restore.load": ("kvorum.restore.etcd_snapshot",),  # Only commands read backups.
    "litestar._multipart": ("multipart",),
    "litestar.openapi.plugins": ("yaml",),
    "pdb": EVERYTHING,  # Litestar names it as a default argument.
    "uvicorn": ("uvicorn.main",),  # its command line, with click and multiprocessing
    "uvicorn.config": ("configparser", "logging.config", "uvicorn.middleware.wsgi"),
}
"""The unused imports of single modules."""
_START_ONLY = ("kvorum.cli.", "kvorum.client.", "pydantic_settings")
"""The prefixes of modules that run only during start-up."""


def unused_by(module: str) -> Container[str] | None:
    """Return the imports of a module that can be lazy in a node."""
    return EVERYTHING if module.startswith(_START_ONLY) else _UNUSED.get(module)
