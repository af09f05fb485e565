"""How current a mirror is, for Prometheus."""

from pathlib import Path

from prometheus_client import CollectorRegistry, Gauge, start_http_server, write_to_textfile

from dynafs.core.ring.names import is_address
from dynafs.errors import RequestInvalid


class MirrorMetrics:
    """Serves the metrics at an address, writes them to a file, both or neither. Raises RequestInvalid."""

    def __init__(self, source: str, target: str, address: str, file: Path | None) -> None:
        self._registry = CollectorRegistry()
        self._file = file

        def gauge(name: str, text: str) -> Gauge:
            labelled = Gauge(f"dynafs_mirror_{name}", text, ("source", "target"), registry=self._registry)
            return labelled.labels(source, target)

        self._complete = gauge("last_complete_timestamp_seconds", "Start of the last pass without errors; 0: none.")
        self._errors = gauge("errors", "Errors in the last pass.")
        if address and not is_address(address):
            raise RequestInvalid("--metrics-listen", "write the address as HOST:PORT")
        if address:
            host, _, port = address.rpartition(":")
            try:
                start_http_server(int(port), host.strip("[]"), self._registry)
            except OSError as error:
                raise RequestInvalid("--metrics-listen", f"{address}: {error.strerror}") from None

    def publish(self, last_complete_s: float, errors: int) -> None:
        """Set the values."""
        self._complete.set(last_complete_s)
        self._errors.set(errors)
        if self._file:
            try:
                write_to_textfile(str(self._file), self._registry)
            except OSError as error:
                raise RequestInvalid("--metrics-file", f"{self._file}: {error.strerror}") from None
