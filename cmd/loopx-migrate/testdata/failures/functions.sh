# Helpers of the gallery's cases. Exported variables last from one step of a case to the next.
[ ! -e ~/variables ] || . ~/variables
trap 'export -p | grep -E " (LOOPX_MIGRATE_|PG)" >~/variables' EXIT

STATE=$(echo ~/project/.codex/goals/*)/ACTIVE_GOAL_STATE.md
# These are patterns, since the files come and go.
JOURNAL="$HOME/runtime/authority/file-v0/authority-store-*.json"
SQLITE="$HOME/runtime/authority/sqlite-v0/authority-*.sqlite"
MIGRATION="$HOME/runtime/authority-transition/loopx-migrate/*"
LEASE="$HOME/runtime/goals/bakery/task-leases/todo_*.json"

NO_HOOK='--accept needs_service_runtime --reason trial'
WAIVED="--accept rehearsal_missing $NO_HOOK"

run() { loopx-migrate "$@" --yes; }
fails() { if "$@"; then return 1; fi; }
frozen() { run freeze --to sqlite "$@"; }
imported() { frozen "$@" && run import; }
compared() { imported "$@" && run compare; }
migrated() { run cutover --to sqlite "$@"; }
# hurried executes a cutover although its preview has refused the limit, so that the execution refuses it too.
hurried() {
    set -- loopx-migrate cutover --to sqlite --max-stall 1ns --operation-id hurried "$@"
    "$@" --execute --plan-digest "$("$@" --output json | sed -n 's/.*"plan_digest": "\([^"]*\)".*/\1/p')"
}
in_server() { run pg install && run cutover --to postgres $WAIVED; }

# save FILE keeps a copy, which put_back restores.
save() { cp -p "$1" ~/saved && echo "$1" >~/saved-from; }
lose() { save "$1" && rm "$1"; }
put_back() { cp -p ~/saved "$(cat ~/saved-from)"; }

# fault FAULT EFFECT PATH COMMAND... breaks an effect of that kind on a path that contains PATH.
fault() (export LM_FAULT="$1" LM_FAULT_OP="$2" LM_FAULT_MATCH="$3" && shift 3 && "$@")
killed_frozen() { fails fault kill-after:1 rename /provider- run "$@"; }
killed_published() { fails fault kill-after:2 rename /provider- run "$@"; }

# unprivileged COMMAND... makes file modes apply to root too.
unprivileged() {
    [ "$(id -u)" != 0 ] || set -- setpriv --bounding-set=-dac_override,-dac_read_search "$@"
    "$@"
}

await() { timeout 180 sh -c 'until [ -e "$0" ]; do sleep 0.02; done' "$1"; }
# in_background COMMAND... starts a command that creates ~/gate.reached, and continues once release has created ~/gate.
in_background() {
    { "$@" || true; touch ~/ended; } >~/background.log 2>&1 &
    await ~/gate.reached
}
release() { [ ! -e ~/gate.reached ] || { touch ~/gate && await ~/ended; }; }
paused() { in_background env LM_PAUSE="1:$HOME/gate" LM_FAULT_OP=rename LM_FAULT_MATCH=/provider- loopx-migrate "$@" --yes; }
open_database() {
    in_background python3 -c '
import os, sqlite3, sys, time
database = sqlite3.connect(sys.argv[1])
database.execute("BEGIN")
database.execute("SELECT * FROM head").fetchall()
open(sys.argv[2] + ".reached", "w")
while not os.path.exists(sys.argv[2]): time.sleep(0.02)' $SQLITE ~/gate
}
sqlite() { python3 -c 'import sqlite3, sys; database = sqlite3.connect(sys.argv[1]); database.executescript(sys.argv[2]); database.close()' "$@"; }

sql() { "$PSQL" -q -v ON_ERROR_STOP=1 "$ADMIN" -c "$1"; }
edit_url() { LOOPX_MIGRATE_POSTGRES=$(echo "$URL" | sed "$1"); }
wrong_password() { edit_url 's/:[^:]*@/:wrong@/'; }
right_url() { LOOPX_MIGRATE_POSTGRES=$URL; }
# The tests share a server, so a case stops it by removing its own link to the socket.
start_server() { ln -s "$SOCKETS" "$LINK" && LOOPX_MIGRATE_POSTGRES="postgres://$ROLE@/$DATABASE?host=$LINK&port=$PORT"; }
stop_server() { rm "$LINK"; }

backed_up() { run export --to backup:"$HOME/shop.tar.gz"; }
SELECTOR="$HOME/runtime/authority/provider-*.json"
# without_manifest leaves the Goal as LoopX's own migration does.
without_manifest() { rm -r $MIGRATION; }
