"""The example that needs no data tool does what the page says. `tools/dev stress clients` runs the others."""

import re
from pathlib import Path

import pytest

import dynafs

PAGE = Path(dynafs.__file__).parent / "docs/fsspec.md"


@pytest.mark.usefixtures("events")  # else the node may log in the middle of a printed line
def test_example(url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DYNAFS_URL", url)
    (tmp_path / "photos").mkdir()
    (tmp_path / "photos/cat.jpg").write_bytes(b"a picture")
    (program,) = (one for one in re.findall(r"```python\n(.+?)```", PAGE.read_text(), re.DOTALL) if "notes" in one)
    exec(program, {})
    shown = capsys.readouterr().out
    assert "['demo/cat.jpg', 'demo/photos/cat.jpg']\n" in shown
    assert "b'cat'\n" in shown
