"""Checks, builds, tests and publishes a release. `.github/workflows/release.yml` runs these steps for a pushed tag.

A test stores a small and a large object through S3, restarts the node, and reads them back. It then leaves a receipt
with the SHA-256 of the file that it has tested. The steps that publish build nothing. They repeat the check, and refuse
unless the wheel and all four images match their receipts.
"""
