# shellcheck shell=bash
# Pebble, Let's Encrypt's ACME server for tests. It is unrelated to the Pebble database. Tests start
# it themselves, so it belongs to no set.

pebble_version=2.10.3

pebble_install() { ensure_cached "pebble-$pebble_version" pebble_fetch; }
pebble_program() { local d; d=$(cached_path "pebble-$pebble_version") && say "$d/pebble"; }
pebble_fetch() { mkdir -p "$1" && GOBIN=$1 "${GO:-go}" install "github.com/letsencrypt/pebble/v2/cmd/pebble@v$pebble_version"; }
