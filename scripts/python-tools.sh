#!/usr/bin/env bash
# Prints the folder of the tools from PyPI. They are installed into .tools/python on first use.
set -euo pipefail
cd "$(dirname "$0")/.."

tools=$PWD/.tools/python
packages=(mypy==2.5.0 ruff==0.17.8 pipx==1.22.0 twine==7.0.0 uv==0.14.1)
packages+=("$(sed -n 's/^requires = \["\(.*\)"\]$/\1/p' pyproject.toml)")
if [ "$(cat "$tools/installed" 2>/dev/null)" != "${packages[*]}" ]; then
    python3 -m venv "$tools"
    "$tools/bin/python" -m pip install --quiet --disable-pip-version-check "${packages[@]}" >&2
    echo "${packages[*]}" >"$tools/installed"
fi
echo "$tools/bin"
