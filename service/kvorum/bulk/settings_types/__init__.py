"""`import --type`: whether an application's type accepts the imported settings."""
