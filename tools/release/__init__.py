"""Checks, builds, tests and publishes a release. `.github/workflows/release.yml` runs these steps for a pushed tag."""
