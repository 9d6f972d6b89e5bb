#!/usr/bin/env bash
# Runs the tests with the build tag "engines" against a freshly wiped engine set, and stops the
# set on exit.
#
#   test.sh suite  [GO TEST FLAG...]   conformance and outage tests on single nodes
#   test.sh suite3 [GO TEST FLAG...]   tests with ThreeNodes in their name
#   test.sh secure [GO TEST FLAG...]   tests with SecureEngines in their name
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

engines=tools/engines/engines
set=${1:-}
tags=engines
case $set in
  suite) select=(grep -vE 'ThreeNodes|SecureEngines') ;;
  secure) select=(grep SecureEngines) tags=engines,e2e ;;
  suite3) select=(grep ThreeNodes) ;;
  *) echo "usage: $0 suite|suite3|secure [GO TEST FLAG...]" >&2; exit 2 ;;
esac
shift

# One line of "file:func TestName" per test. `make test` runs the untagged tests of these packages.
# With pipefail, an empty selection fails the script.
found=$(grep -rl --include='*_test.go' --exclude-dir=node_modules '^//go:build engines' . |
  xargs grep -Ho '^func Test[A-Za-z0-9_]*' | "${select[@]}")
tests=$(cut -d' ' -f2 <<<"$found" | sort -u | paste -sd'|')
mapfile -t packages < <(cut -d: -f1 <<<"$found" | xargs dirname | sort -u)

log=$(mktemp)
finish() {
  local status=$?
  trap - EXIT
  "$engines" down "$set" || status=1
  if (( status != 0 )); then
    printf '\n== FAILED: engine tests on %s\n' "$set"
    grep -E '^ *--- FAIL|^FAIL|^panic:|[^ ]+\.go:[0-9]+:[0-9]+:|^engines: ' "$log" | tail -n 40 || true
  fi
  rm -f "$log"
  exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

# The directory is also tested behind PgBouncer.
install_pooler() (
  say() { echo "$*"; }
  die() { echo "engines: $*" >&2; exit 1; }
  . tools/engines/versions.sh
  . tools/engines/install.sh
  need_packages pgbouncer:pgbouncer
)

{
  install_pooler
  if [[ $set != suite3 ]]; then make build; fi # some tests run bin/parley
  if [[ $set == suite ]]; then "$engines" path valkey >/dev/null; fi
  "$engines" install "$set"
  "$engines" wipe "$set"
  "$engines" up "$set"
  variables=$("$engines" env "$set")
  eval "$variables"
  go test -tags "$tags" -vet=off -count=1 -timeout 30m -run "^($tests)\$" "$@" "${packages[@]}"
} 2>&1 | tee "$log"
