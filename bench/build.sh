#!/usr/bin/env bash
# Builds parley at the given commit, unless that binary already exists, and prints its path.
#
#   bash bench/build.sh COMMIT
set -euo pipefail
cd "$(dirname "$0")/.."
commit=$(git rev-parse --verify --short=12 "$1^{commit}")
parley=$PWD/bin/parley-$commit
if [ ! -x "$parley" ]; then
	tree=$(mktemp -d)
	trap 'git worktree remove --force "$tree"' EXIT
	git worktree add --quiet --detach "$tree" "$commit"
	(cd "$tree" && "${GO:-go}" build -o "$parley" ./cmd/parley)
fi
echo "$parley"
