#!/usr/bin/env bash
# Type-checks and lints the gateway's hook, and any further JavaScript files given as arguments.
# The tools are installed from npm into .tools/js on first use.
set -euo pipefail
cd "$(dirname "$0")/.."

tools=$PWD/.tools/js
# The files run in LoopX's Node.js, which may be as old as 22.
packages=(typescript@7.1.2 oxlint@1.101.0 @types/node@22.20.8)
if [ "$(cat "$tools/installed" 2>/dev/null)" != "${packages[*]}" ]; then
    mkdir -p "$tools"
    (cd "$tools" && npm install --prefix . --loglevel error --no-audit --no-fund --ignore-scripts "${packages[@]}")
    echo "${packages[*]}" >"$tools/installed"
fi

files=(internal/loopx/gateway/hook.cjs internal/loopx/hook/plain.cjs internal/loopx/storecheck/driver.mjs "$@")
"$tools/node_modules/.bin/tsc" --noEmit --allowJs --checkJs --strict --skipLibCheck --target es2023 --module nodenext \
    --typeRoots "$tools/node_modules/@types" --types node "${files[@]}"
"$tools/node_modules/.bin/oxlint" --deny-warnings -D correctness -D suspicious "${files[@]}"
