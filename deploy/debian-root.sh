#!/usr/bin/env bash
# Creates a minimal Debian with systemd in bin/debian for the package's tests, unless it exists.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)/bin/debian

if [ "$(id -u)" != 0 ]; then
  echo "run this script as root; debootstrap and chroot require it" >&2
  exit 2
fi
if [ -e "$root/installed" ] && [ -e "$root/bin/systemctl" ]; then exit; fi
if ! command -v debootstrap >/dev/null; then
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends debootstrap
fi
rm -rf "$root"
debootstrap --variant=minbase --include=systemd,curl bookworm "$root"
touch "$root/installed"
