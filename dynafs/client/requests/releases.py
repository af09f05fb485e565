"""Which release a node runs, read from its OpenAPI document."""

import msgspec

#: Two releases call themselves 0.1.0, so their commits tell them apart.
FIRST_RELEASE = "0.1.0 (fdb88d9)"
SECOND_RELEASE = "0.1.0 (0b0fedb)"


class _Info(msgspec.Struct):
    version: str


class OpenApiSummary(msgspec.Struct):
    """The parts of /openapi.json that identify a release."""

    info: _Info
    paths: dict[str, msgspec.Raw]

    @property
    def release(self) -> str:
        """The version, with its commit where the version is ambiguous."""
        if self.info.version != "0.1.0":
            return self.info.version
        return SECOND_RELEASE if "/v1/keys" in self.paths else FIRST_RELEASE
