#!/usr/bin/env bash
# Installs the committed programs outside the checkout, from their archives and with `go install`
# through a local git URL, and runs both demos. The fleet demo needs PostgreSQL's programs.
# It also checks the archives' licence notices, and the version of each kind of build.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$(dirname "$(scripts/tool.sh goreleaser)"):$PATH
module=$(go list -m) commit=$(git rev-parse HEAD)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
git clone -q . "$dir/clone"
cd "$dir"
mkdir archive installed home

# These archives are thrown away, so any Go 1.26 may build them.
ALLOW_OLD_GO=1 clone/scripts/dist.sh "$(go env GOHOSTOS)/$(go env GOHOSTARCH)"
(cd clone/dist && sha256sum -c SHA256SUMS)
number=$(sed -n 's/^const releaseNumber = "\(.*\)"/\1/p' clone/internal/build/version.go)

# prints VERSION COMMAND... checks the first line of the command's `version`.
prints() {
    local out
    out=$("${@:2}" version)
    [[ ${out%%$'\n'*} =~ ^loopx-(migrate|fleet)\ "$1"$ ]] || { echo "${*:2} version: want $1, got $out"; exit 1; }
    echo "ok: ${*:2} version"
}

for name in loopx-migrate loopx-fleet; do
    tar -xzf clone/dist/"${name}_$number+${commit:0:12}"_*.tar.gz -C archive --strip-components=1
    # What the linker recorded is the judge.
    if go version -m "archive/$name" | grep -E -- '-(gcflags|tags)='; then
        echo "$name was built with the flags of the tests"
        exit 1
    fi
    go version -m "archive/$name" | awk 'NR == 1 { print "Go", substr($2, 3) } $1 == "dep" { print $2, $3 }' >linked
    while read -r library; do
        grep -qF "======== $library: " archive/THIRD_PARTY_NOTICES.txt || { echo "$name: no notice of $library"; exit 1; }
    done <linked
    echo "ok: $name has the notices of $(wc -l <linked) libraries"
    prints "$number" go run -C clone -trimpath -buildvcs=false "./cmd/$name"
done

GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$dir/clone.insteadOf" GIT_CONFIG_VALUE_0="https://$module" \
    GIT_ALLOW_PROTOCOL=file GOPRIVATE=$module GOBIN=$dir/installed \
    go install "$module/cmd/loopx-migrate@$commit" "$module/cmd/loopx-fleet@$commit"
rm -rf clone

for program in {archive,installed}/{loopx-migrate,loopx-fleet}; do
    prints "$number+${commit:0:12}" "$program"
    env -i HOME="$dir/home" PATH=/usr/bin:/bin "$dir/$program" demo </dev/null >log 2>&1 || { cat log; exit 1; }
    echo "ok: $program demo"
done
