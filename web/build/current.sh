#!/usr/bin/env bash
# Fails if web/dist is out of date, and compares bundle sizes with commit BASE (default HEAD^).
set -euo pipefail
cd "$(dirname "$0")/.."

npm run --silent build
if [ -n "$(git status --porcelain -- dist)" ]; then
  git status --short -- dist
  echo "web/dist is out of date: run 'make web' and commit the result" >&2
  exit 1
fi

base=$(mktemp -d)
trap 'rm -rf "$base"' EXIT
commit=${BASE:-HEAD^}
if git -C .. rev-parse -q --verify "$commit:web/dist" >/dev/null 2>&1; then
  git -C .. archive "$commit" web/dist | tar -x -C "$base"
  echo "compared with $(git rev-parse --short "$commit"):"
  node build/sizes.js "$base/web/dist"
fi
