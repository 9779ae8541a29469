#!/usr/bin/env bash
# Type-checks and lints the hook's loader, the fork server and the wheel's build hook.
set -euo pipefail
cd "$(dirname "$0")/.."

tools=$(scripts/python-tools.sh)
files=(internal/loopx/hook/loader.py internal/loopx/fork_server.py scripts/build_hook.py)
# The files run in LoopX's Python, which may be as old as 3.11.
"$tools/python" -m mypy --strict --python-version 3.11 --cache-dir "$tools/../mypy-cache" "${files[@]}"
"$tools/ruff" check --no-cache --select E4,E7,E9,F "${files[@]}"
