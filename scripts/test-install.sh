#!/usr/bin/env bash
# Installs the committed programs outside the checkout, from their archives and with `go install`
# through a local git URL, and runs both demos. The fleet demo needs PostgreSQL's programs.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$(dirname "$(scripts/tool.sh goreleaser)"):$PATH
module=$(go list -m) commit=$(git rev-parse HEAD)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
git clone -q . "$dir/clone"
cd "$dir"
mkdir archive installed home

clone/scripts/dist.sh "$(go env GOHOSTOS)/$(go env GOHOSTARCH)"
(cd clone/dist && sha256sum -c SHA256SUMS)
for archive in clone/dist/*.tar.gz; do tar -xzf "$archive" -C archive --strip-components=1; done

GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$dir/clone.insteadOf" GIT_CONFIG_VALUE_0="https://$module" \
    GIT_ALLOW_PROTOCOL=file GOPRIVATE=$module GOBIN=$dir/installed \
    go install "$module/cmd/loopx-migrate@$commit" "$module/cmd/loopx-fleet@$commit"
rm -rf clone

for program in {archive,installed}/{loopx-migrate,loopx-fleet}; do
    env -i HOME="$dir/home" PATH=/usr/bin:/bin "$dir/$program" demo </dev/null >log 2>&1 || { cat log; exit 1; }
    echo "ok: $program demo"
done
