#!/usr/bin/env bash
# Runs the linux/arm64 demo under qemu-user. Needs Linux 6.7 or later.
set -euo pipefail
cd "$(dirname "$0")/.."
qemu=$(command -v qemu-aarch64) || { echo 'install the package qemu-user' >&2; exit 1; }
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
CGO_ENABLED=0 GOOS=linux GOARCH=arm64 go build -o "$dir/" ./cmd/loopx-migrate

# The program starts itself, so the kernel must know the format: an ELF executable for machine 0xb7.
# The registration is private to the user namespace and ends with it.
mkdir "$dir/formats"
unshare --map-root-user --mount sh -ec '
    mount -t binfmt_misc none "$1/formats"
    printf %s ":arm64:M:16:\x02\x00\xb7\x00::$2:" >"$1/formats/register"
    "$1/loopx-migrate" version
    HOME=$1 "$1/loopx-migrate" demo' sh "$dir" "$qemu"
