"""The Litestar controllers, one per resource. Handler docstrings appear in the OpenAPI document."""
