#!/usr/bin/env bash
# Runs go build with progress output. A build with an empty cache compiles about 1,000 packages.
set -uo pipefail

# GOGC=400 cuts compile time by about 10% at the cost of more memory.
GOGC=400 "${GO:-go}" build -v "$@" 2>&1 | {
  count=0
  while IFS= read -r line; do
    if [[ $line == *[[:space:]:]* ]]; then # a diagnostic, not a package name
      printf '%s\n' "$line" >&2
      continue
    fi
    count=$((count + 1))
    if [ $((count % 50)) = 0 ]; then
      echo "compiled $count packages (about 1,000 on a first build)" >&2
    fi
  done
}
