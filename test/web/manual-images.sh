#!/usr/bin/env bash
# Updates docs/images from bin/screens and from the report of a drill. `make manual-images` runs it.
set -euo pipefail
cd "$(dirname "$0")/../.."
if [ -z "$(fc-list :charset=1f389)" ]; then
  echo "the screens lack their emoji: run 'apt-get install fonts-noto-color-emoji', and try again" >&2
  exit 1
fi
cp bin/screens/thread-laptop-light.png docs/images/chat.png
cp bin/screens/channel-phone-dark.png docs/images/chat-phone.png
cp bin/screens/console-overview-laptop-light.png docs/images/console.png

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
bin/parley chaos run edge-kill --short --dir "$dir/drill"
"${CHROMIUM:-chromium}" --headless --no-sandbox --hide-scrollbars --user-data-dir="$dir/profile" --window-size=1060,985 \
  --screenshot="$PWD/docs/images/drill-report.png" "file://$dir/drill/edge-kill.html"
