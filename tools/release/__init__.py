"""Build and publish a release. RELEASING.md describes the procedure and the files."""
