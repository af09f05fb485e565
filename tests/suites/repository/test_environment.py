"""What `tools/dev` removes when it makes its environment."""

import pytest

from tools import environment


@pytest.mark.parametrize("is_environment", [False, True])
def test_only_an_earlier_environment_is_cleared(tmp_path, monkeypatch, is_environment):
    """DYNAFS_VENV may name any folder by mistake."""
    (tmp_path / "lib").mkdir()
    (tmp_path / "lib/earlier").touch()
    if is_environment:
        (tmp_path / "pyvenv.cfg").touch()
    monkeypatch.setattr(environment, "VENV", tmp_path)
    monkeypatch.setattr(environment, "BIN", tmp_path / "bin")
    environment.create_environment()
    assert (tmp_path / f"bin/python{environment.VERSION}").exists()
    assert (tmp_path / "lib/earlier").exists() != is_environment
