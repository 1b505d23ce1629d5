"""The client's logger. Its own module lets a command that logs nothing skip ``logging``."""

import logging

log = logging.getLogger("kvorum.client")
