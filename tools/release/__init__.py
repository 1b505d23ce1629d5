"""Build and publish a release. CONTRIBUTING.md describes the procedure and the files."""
