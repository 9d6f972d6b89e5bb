#!/usr/bin/env bash
# Checks that the package's postinst raises the UDP buffer limits and changes no other kernel setting. It
# runs systemd-sysctl in private namespaces, where /proc/sys and the sysctl files are temporary files.
set -euo pipefail
cd "$(dirname "$0")"

if [ ! -x /lib/systemd/systemd-sysctl ]; then
  echo "SKIPPED: systemd-sysctl is not installed" >&2
  exit 0
fi
if [ "$$" != 1 ]; then exec unshare --mount --net --pid --fork bash ./check-sysctl.sh; fi

for dir in /proc/sys /run /etc/sysctl.d /usr/lib/sysctl.d; do mount -t tmpfs tmpfs "$dir"; done
mkdir -p /proc/sys/net/{core,ipv4} /run/systemd/system /run/bin
echo 212992 | tee /proc/sys/net/core/{r,w}mem_max >/dev/null
cp sysctl/50-parley.conf /usr/lib/sysctl.d
# As on a Docker host that follows the CIS benchmark, a file turns forwarding off and Docker has turned it on.
printf 'net.ipv4.ip_forward = 0\nnet.core.wmem_max = 9000000\n' >/etc/sysctl.d/60-site.conf
echo 1 >/proc/sys/net/ipv4/ip_forward

for program in adduser install chown chmod; do ln -s /bin/true "/run/bin/$program"; done
cat >/run/bin/systemctl <<'SCRIPT'
#!/bin/sh
case $* in
  *systemd-sysctl*) exec /lib/systemd/systemd-sysctl ;;
  *is-active*) exit 3 ;;
esac
SCRIPT
chmod +x /run/bin/systemctl
PATH=/run/bin:$PATH sh debian/postinst configure

got=$(paste -d ' ' /proc/sys/net/core/{r,w}mem_max /proc/sys/net/ipv4/ip_forward)
if [ "$got" != "7500000 9000000 1" ]; then
  echo "FAILED: rmem_max, wmem_max and ip_forward are $got after postinst" >&2
  exit 1
fi
