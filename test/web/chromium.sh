#!/usr/bin/env bash
# Installs Debian's Chromium for the browser tests, unless Chromium or Chrome is present.
set -euo pipefail

for program in "${CHROMIUM:-}" /usr/bin/chromium /usr/bin/chromium-browser /usr/bin/google-chrome; do
  if [ -n "$program" ] && [ -x "$program" ]; then exit; fi
done
if [ "$EUID" != 0 ] || ! command -v apt-get >/dev/null; then
  echo "Chromium not found: run 'apt-get install chromium' as root, or set CHROMIUM to its path" >&2
  exit 1
fi
echo "installing chromium with apt-get"
install() { DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends chromium fonts-liberation >/dev/null; }
compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null || apt-get update -qq
install || { apt-get update -qq && install; } # stale package lists may refer to removed versions
