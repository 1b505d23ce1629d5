"""A node's settings, loaded from an env file and the process environment, and validated.

The caller passes the environment in. All problems are reported together, each with the name of the
variable and a hint.
"""

from kvorum.settings.load import load_settings
from kvorum.settings.model import Settings, describe_variables

__all__ = ["Settings", "describe_variables", "load_settings"]
