#!/bin/sh
# Makes testdata/fixtures/promoted-VERSION: a Goal that this LoopX release
# created, promoted from Markdown to a journal and worked on, with every file
# that it left. The release has to be installed by scripts/interop-install.sh.
#
#   scripts/promoted-fixture.sh VERSION
set -eu

[ $# -eq 1 ] || { echo 'usage: promoted-fixture.sh VERSION' >&2; exit 2; }
version=$1
repo=$(CDPATH= cd -- "$(dirname -- "$0")/.." && pwd)
work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
goal=$(cd "$work" && pwd -P)/goal
mkdir -p "$goal/project" "$work/home"
export HOME="$work/home" TMPDIR="$work/home" PATH="$repo/.interop/node/node_modules/.bin:$PATH"
export LOOPX_USAGE_PING=0 LOOPX_EFFECT_RUNTIME_IDLE_MS=20000
cd "$goal/project"

loopx() {
    "$repo/.interop/loopx-$version/bin/loopx" --registry "$goal/project/.loopx/registry.json" --runtime-root "$goal/runtime" \
        --format json "$@" --goal-id harbour-crane >"$work/answer" || { cat "$work/answer" >&2; exit 1; }
}
add() {
    loopx todo add --role agent --task-class advancement_task --text "$1"
    todo=$(python3 -c 'import json, sys; print(json.load(sys.stdin)["todo_id"])' <"$work/answer")
}
finish() { # agent, evidence
    loopx task-lease acquire --todo-id "$todo" --owner "$1" --idempotency-key "key-$todo" --ttl-seconds 600
    loopx todo claim --todo-id "$todo" --claimed-by "$1" --agent-id "$1"
    loopx todo complete --todo-id "$todo" --agent-id "$1" --evidence "$2" --no-follow-up \
        --task-lease-idempotency-key "key-$todo" --task-lease-expected-version 1
}

loopx bootstrap --project "$goal/project" --objective 'Overhaul the harbour crane'
loopx register-agent --agent-id agent-north --execute
loopx register-agent --agent-id agent-south --execute
loopx handoff-mode set --mode hard_lease
add '[P1] Inspect the slewing ring'
loopx configure-goal --coordination-runtime-shadow-file --execute
loopx coordination-shadow bootstrap --execute
add '[P0] Replace the hoist rope'
loopx coordination-shadow promote --minimum-operations 1 --execute
finish agent-north 'rope replaced and tensioned'
add '[P1] Calibrate the load cell'
finish agent-south 'within 0.5 percent'
add '[P2] Repaint the boom'
add '[P1] Test the emergency stop'
finish agent-north 'stops within one second'
add '[P2] Update the maintenance log'

# Whoever copies the fixture fills in its new place. Journals are chained by digests and stay as they are.
python3 - "$goal" <<'PYTHON'
import hashlib, pathlib, re, sys
goal = sys.argv[1]
digest = hashlib.sha256(f"{goal}/runtime".encode()).hexdigest()
for path in pathlib.Path(goal).rglob("*"):
    if path.is_file() and not path.name.startswith("authority-store-"):
        text = path.read_text().replace(goal, "@GOAL@").replace(digest, "@RUNTIME_SHA256@")
        path.write_text(re.sub(r'("host": ?)"[^"]*"', r'\1"localhost"', text))
PYTHON
rm -rf -- "$repo/testdata/fixtures/promoted-$version"
cp -R "$goal" "$repo/testdata/fixtures/promoted-$version"
