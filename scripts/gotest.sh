#!/usr/bin/env bash
# Runs go test with the given arguments, and ends by listing what failed and what was skipped.
# With LOOPX_MIGRATE_NO_SKIPS=1 a skipped test is a failure.
set -euo pipefail

# Most of the tests' time on a disk is spent in fsync. Durability is tested by simulation.
if [ -z "${TEST_TMP:-}" ] && [ -w /dev/shm ] && ! grep -q ' /dev/shm .*noexec' /proc/mounts &&
    [ "$(df -Pk /dev/shm | awk 'NR == 2 { print $4 }')" -gt 4000000 ]; then
    TEST_TMP=/dev/shm
fi
[ -z "${TEST_TMP:-}" ] || export TMPDIR=$TEST_TMP

events=${TEST_EVENTS:-$(mktemp)}
[ -n "${TEST_EVENTS:-}" ] || trap 'rm -f "$events"' EXIT
"$GOTESTSUM" --format-hide-empty-pkg --hide-summary skipped --jsonfile "$events" -- -vet=off "$@"

if ! grep -q '"Action":"pass".*"Test":' "$events"; then
    echo 'No test ran.' >&2
    exit 1
fi
# A test's last message is why it was skipped.
skipped=$(awk 'match($0, /"Package":"[^"]*","Test":"[^"]*"/) { test = substr($0, RSTART, RLENGTH) }
        /"Output":" +[^ ]*\.go:[0-9]+: / && !/: WORK=/ { sub(/.*\.go:[0-9]+: /, ""); sub(/\\n"}$/, ""); gsub(/\\/, ""); why[test] = $0; next }
        /"Action":"skip".*"Test":/ && why[test] != "left out by -short" { print why[test] }' "$events" | sort | uniq -c | sort -rn)
if [ -n "$skipped" ]; then
    printf 'Skipped tests, by reason:\n%s\n' "$skipped"
    echo 'To run them, install PostgreSQL 15 or later, PgBouncer,'
    echo 'Chromium and Python 3, and run as root. On Debian, .ci/run installs all of these.'
    [ -z "${LOOPX_MIGRATE_NO_SKIPS:-}" ]
fi
