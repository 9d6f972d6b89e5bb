#!/usr/bin/env bash
# Runs drills on two cells that each have their own engines; the first has three Cassandra and
# three Kafka nodes, or one of each with NODES=1. The engine sets are wiped first and stopped on exit.
# Arguments are passed to `parley chaos run`. Keep the load well below the machine's capacity, so that the measured pauses
# come from the faults and not from CPU saturation.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

engines=tools/engines/engines
finish() {
  local status=$? set
  trap - EXIT
  for set in cell-1 cell-2; do "$engines" down "$set" >&2 || status=1; done
  exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

"$engines" install cell-1
for set in cell-1 cell-2; do "$engines" wipe "$set"; done
"$engines" up cell-1 --nodes "${NODES:-3}"
"$engines" up cell-2
"$engines" status
bin/parley-drill chaos run --engines "$engines" "$@"
