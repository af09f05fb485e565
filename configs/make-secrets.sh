#!/bin/sh
# make-secrets.sh [--containers] [DIRECTORY]: a cluster secret, an HTTP token, and a certificate for 127.0.0.1.
# The secrets get mode 600. Containers read them as another user, so --containers gives them mode 444 inside a private
# directory. It is implied for the directories of compose.yaml: $DYNAFS_SECRETS, and the default, configs/secrets.
set -eu
fail() { echo "$1" >&2; exit 1; }

mode=600
if [ "${1:-}" = --containers ]; then mode=444; shift; fi
case "$#:${1:-}" in
  0: | 1:[!-]*) ;;
  *) fail "usage: make-secrets.sh [--containers] [DIRECTORY]" ;;
esac
default=$(dirname "$0")/secrets
directory=${1:-$default}
mkdir -p -m 700 "$directory"
if [ "$directory" -ef "$default" ] || [ "$directory" -ef "${DYNAFS_SECRETS:-}" ]; then mode=444; fi

cd "$directory"
for file in cluster-secret http-token tls-key.pem tls.pem; do
  [ ! -e $file ] || fail "$directory has secrets already: $file"
done
if [ $mode = 444 ] && [ -n "$(find . -prune \( -perm -010 -o -perm -001 \))" ]; then
  fail "other users could read the secrets; run: chmod 700 $directory"
fi
umask 077
openssl rand -hex 32 > cluster-secret
openssl rand -hex 32 > http-token
# Clients built on rustls refuse a server certificate that is marked as a CA.
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -subj /CN=dynafs \
  -addext basicConstraints=critical,CA:FALSE \
  -addext subjectAltName=DNS:localhost,DNS:n1,DNS:n2,DNS:n3,IP:127.0.0.1 -keyout tls-key.pem -out tls.pem 2> /dev/null
chmod $mode cluster-secret http-token tls-key.pem
chmod 444 tls.pem
