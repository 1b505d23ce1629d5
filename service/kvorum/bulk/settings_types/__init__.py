"""Whether an application's type or a JSON Schema accepts the settings below a prefix."""
