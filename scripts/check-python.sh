#!/usr/bin/env bash
# Type-checks and lints the hook's loader and the fork server. The tools are installed from PyPI into .tools/python on first use.
set -euo pipefail
cd "$(dirname "$0")/.."

tools=$PWD/.tools/python
packages=(mypy==2.5.0 ruff==0.17.8)
if [ "$(cat "$tools/installed" 2>/dev/null)" != "${packages[*]}" ]; then
    python3 -m venv "$tools"
    "$tools/bin/python" -m pip install --quiet --disable-pip-version-check "${packages[@]}"
    echo "${packages[*]}" >"$tools/installed"
fi

"$tools/bin/python" -m mypy --strict --python-version 3.11 --cache-dir "$tools/mypy-cache" internal/sharing/plain/loader.py internal/loopx/fork_server.py
"$tools/bin/ruff" check --no-cache --select E4,E7,E9,F internal/sharing/plain/loader.py internal/loopx/fork_server.py
