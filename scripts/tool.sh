#!/usr/bin/env bash
# Prints the path of a program. If it is not on PATH, installs it from conda-forge into .tools.
#
#   scripts/tool.sh PROGRAM [PACKAGE]
set -euo pipefail
command -v "$1" && exit
home=$(cd "$(dirname "$0")/.." && pwd)/.tools/$1
if [ ! -x "$home/bin/$1" ]; then
    command -v micromamba >/dev/null || { echo "install $1, or micromamba to fetch it" >&2; exit 1; }
    micromamba create -qy -p "$home" -c conda-forge "${2:-$1}" >&2
fi
echo "$home/bin/$1"
