#!/usr/bin/env bash
# mkbase.sh python:VERSION-slim-RELEASE OUT.tar: a stand-in for that image, so that the Dockerfile can be built where no image
# registry can be reached. It is this machine's Debian release, with conda-forge's Python in /usr/local, since Debian has only
# one version. This machine's CA bundle, pip settings and apt sources are baked in.
set -euo pipefail
[[ $1 =~ ^python:([0-9.]+)-slim ]] || { echo "cannot make a stand-in for $1, only for python:VERSION-slim" >&2; exit 2; }
version=${BASH_REMATCH[1]} out=$2
command -v micromamba > /dev/null || { echo "install micromamba, which gets Python $version from conda-forge" >&2; exit 2; }
work=$(mktemp -d "$out.XXXXXX")
trap 'rm -rf "$work"' EXIT
export PYTHON_FILES=$work/python
micromamba create --yes --quiet --no-rc --override-channels --channel conda-forge \
  --prefix "$PYTHON_FILES" --relocate-prefix /usr/local "python=$version" pip
sources=/etc/apt/sources.list.d/debian.sources
[ -e "$sources" ] || sources=/etc/apt/sources.list
mmdebstrap --quiet --variant=essential --mode=root --include=apt,passwd,libstdc++6,netbase,tzdata \
  --aptopt='Acquire::Check-Valid-Until "false"' --dpkgopt=force-unsafe-io \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' \
  --dpkgopt='path-exclude=/usr/share/locale/*' \
  --customize-hook='rm -r "$1/usr/local" && cp -a "$PYTHON_FILES" "$1/usr/local"' \
  --customize-hook='install -D -m 644 /etc/ssl/certs/ca-certificates.crt "$1/etc/ssl/certs/ca-certificates.crt"' \
  --customize-hook='if [ -f /etc/pip.conf ]; then cp /etc/pip.conf "$1/etc/pip.conf"; fi' \
  --customize-hook='rm -f "$1/etc/resolv.conf" "$1/etc/hostname"' \
  "$(. /etc/os-release && echo "$VERSION_CODENAME")" "$work/base.tar" "$sources"
mv "$work/base.tar" "$out"
