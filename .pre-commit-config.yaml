# Runs the tools of tools/dev's own environment, so that hooks, CI and developers use the same versions.
#   pre-commit install --hook-type pre-commit --hook-type pre-push
repos:
  - repo: local
    hooks:
      - id: lint
        name: lint, with fixes
        entry: tools/dev shell ruff check --fix --force-exclude
        language: system
        types_or: [python, pyi]
      - id: format
        name: format
        entry: tools/dev shell ruff format --force-exclude
        language: system
        types_or: [python, pyi]
      - id: types
        name: types
        entry: tools/dev shell mypy --strict -p dynafs
        language: system
        types: [python]
        pass_filenames: false
      - id: import-rules
        name: import rules
        entry: tools/dev shell lint-imports
        language: system
        types: [python]
        pass_filenames: false
      - id: tidy
        name: style, generated pages and lock files
        entry: tools/dev shell python -m pytest -q tests/suites/repository/test_tidy.py tests/suites/repository
        language: system
        pass_filenames: false
        stages: [pre-push]
