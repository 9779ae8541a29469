#!/usr/bin/env bash
# Installs the server programs of one PostgreSQL version from conda-forge into .pg/VERSION
# and prints their folder. PG_FOLDER takes the place of .pg: a server that root starts runs
# as another user, who must get there.
# Exit status: 0 done, 2 wrong usage, 3 conda-forge does not answer, 4 micromamba is missing.
set -euo pipefail
cd "$(dirname "$0")/.."

case "${1:-}" in
14) release=14.23 ;;
15) release=15.18 ;;
16) release=16.14 ;;
17) release=17.10 ;;
18) release=18.6 ;;
*)
    echo 'usage: scripts/pg-install.sh 14|15|16|17|18' >&2
    exit 2
    ;;
esac
folder=${PG_FOLDER:-$PWD/.pg}/$1
if [ ! -x "$folder/bin/postgres" ]; then
    command -v micromamba >/dev/null 2>&1 || {
        echo 'pg-install: micromamba is missing (https://mamba.readthedocs.io)' >&2
        exit 4
    }
    micromamba create --yes --quiet --override-channels --channel conda-forge \
        --prefix "$folder" "postgresql=$release" >&2 || exit 3
fi
echo "$folder/bin"
