"""The file in which a mirror keeps its state."""

import pytest

from dynafs.errors import RequestInvalid
from dynafs.mirror.ledger import Ledger

pytestmark = pytest.mark.everyday


def test_only_a_damaged_file_is_called_safe_to_delete(tmp_path):
    (damaged := tmp_path / "damaged").write_bytes(b"no database" * 100)
    with pytest.raises(RequestInvalid, match="safe to delete"):
        Ledger(damaged, is_dry_run=False)
    (on_missing_disk := tmp_path / "link").symlink_to(tmp_path / "disk/state")
    with pytest.raises(RequestInvalid, match="check its owner"):
        Ledger(on_missing_disk, is_dry_run=False)
