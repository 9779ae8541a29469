#!/usr/bin/env bash
# Builds the release archives and wheels into dist/ with GoReleaser. It publishes nothing.
#
#   scripts/dist.sh [linux/amd64 ...]
#
# It refuses a Go 1.27 that lacks security fixes, unless ALLOW_OLD_GO=1 is set.
set -euo pipefail
cd "$(dirname "$0")/.."

# The archives contain Go's standard library. A release candidate has no patch number.
oldest=$(sed -n 's/^toolchain = "\(.*\)"$/\1/p' pyproject.toml)
toolchain=$(go env GOVERSION)
if [[ $toolchain =~ ^"${oldest%.*}"(\.([0-9]+))? ]] && ((${BASH_REMATCH[2]:-0} < ${oldest##*.})) && [[ ${ALLOW_OLD_GO:-} != 1 ]]; then
    echo "dist: $toolchain lacks the security fixes of $oldest." >&2
    echo "Upgrade Go, or set GOTOOLCHAIN=$oldest. For archives that will not be published, set ALLOW_OLD_GO=1." >&2
    exit 1
fi

# An archive must not inherit the compiler flags of the tests.
export GOFLAGS=-trimpath

goreleaser=$(scripts/tool.sh goreleaser)
python=$(scripts/python-tools.sh)/python
out=bin/release
mkdir -p $out/man $out/completions

CGO_ENABLED=0 go build -trimpath -buildvcs=true -o $out/ ./cmd/loopx-migrate ./scripts/sbom ./scripts/notices
if ! git rev-parse --quiet --verify HEAD >/dev/null 2>&1; then
    echo 'dist: the archives name their commit; build in a clone of the repository' >&2
    exit 1
fi
version=$($out/loopx-migrate version | awk 'NR == 1 { print $2 }')
read -ra systems <<<"${*:-$(sed -n 's/^ *targets: \[\(.*\)\]/\1/p' .goreleaser.yaml | tr '_,' '/ ')}"
for program in loopx-migrate loopx-fleet; do
    $out/notices "./cmd/$program" "${systems[@]}" >"$out/$program.notices"
done
$out/loopx-migrate man >$out/man/loopx-migrate.1
$out/loopx-migrate completion bash >$out/completions/loopx-migrate.bash
$out/loopx-migrate completion zsh >$out/completions/_loopx-migrate
$out/loopx-migrate completion fish >$out/completions/loopx-migrate.fish

# GoReleaser has no flag that selects the targets of a release.
targets=$(tr '/ ' '_,' <<<"$*")
sed "${targets:+s/targets: .*/targets: [$targets]/}" .goreleaser.yaml >$out/goreleaser.yaml
PYTHON=$python VERSION=$version "$goreleaser" release --snapshot --clean --parallelism 1 --timeout 2h --config $out/goreleaser.yaml
"$python" -m twine --no-color check --strict dist/*.whl
