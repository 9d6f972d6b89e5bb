#!/usr/bin/env bash
# Builds the release that the upgrade drill starts from, unless that binary already exists, and
# prints its path. The default is a build from before 0.1.0, with directory format 7.
#
#   bash chaos/build-old.sh [COMMIT]
set -euo pipefail
cd "$(dirname "$0")/.."
commit=${1:-77a5384}
if ! git rev-parse --quiet --verify "$commit^{commit}" >/dev/null 2>&1; then
	echo "Cannot build the old release: commit $commit is not in this checkout's git history." >&2
	echo "In a shallow clone, run 'git fetch --unshallow'. Or pass a binary: make drills-upgrade OLD_BINARY=PATH" >&2
	exit 1
fi
exec bash bench/build.sh "$commit"
