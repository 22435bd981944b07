# Runs ruff on the files of each commit, after `pre-commit install`.
# These hooks take ruff's version from constraints.txt. The hooks that ruff publishes would need a second pin here.
repos:
  - repo: local
    hooks:
      - id: ruff-check
        name: ruff check
        entry: uv tool run --constraints constraints.txt ruff check --fix --force-exclude
        language: python
        additional_dependencies: [uv]
        types_or: [python, pyi]
        require_serial: true
      - id: ruff-format
        name: ruff format
        entry: uv tool run --constraints constraints.txt ruff format --force-exclude
        language: python
        additional_dependencies: [uv]
        types_or: [python, pyi, markdown]
        require_serial: true
