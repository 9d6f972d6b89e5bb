#!/usr/bin/env bash
# Boots systemd in the chroot that check.sh has prepared, and checks which failures restart a role.
# systemd runs as in a container: it has its own namespaces and cgroup, and sees /sys and /proc/sys
# read-only, so it cannot change the host. test/packaged boots its machines with the argument `boot` too.
set -euo pipefail
root=$1

if [ "${2:-}" = boot ]; then
  mount --rbind "$root" "$root" # the units' sandboxing needs / to be a mount point
  cd "$root"
  mount -t proc proc proc
  mount --bind -o ro proc/sys proc/sys
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  mount --bind dev dev # or systemd would mount the host's devices
  mount --bind dev/null dev/console
  mount -t tmpfs -o mode=755 tmpfs run
  # Mask the boot services except the journal.
  mkdir -p run/systemd/system
  for unit in lib/systemd/system/{sysinit,sockets}.target.wants/*; do
    if [[ $unit != *journald.s* ]]; then ln -sf /dev/null "run/systemd/system/${unit##*/}"; fi
  done
  # Run the cell with the restart policy of earlier releases, whose units operators may have copied.
  mkdir run/systemd/system/parley-cell.service.d
  printf '[Service]\nRestart=on-failure\n' >run/systemd/system/parley-cell.service.d/50-earlier.conf
  mount --move . /
  exec chroot . setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-sys_boot /usr/bin/env -i container=parley-check /lib/systemd/systemd --unit=basic.target
fi

if [ "$PPID" != 1 ]; then
  echo "run check.sh, which starts this script in its own namespaces" >&2
  exit 2
fi

fail() {
  echo "FAILED: $*" >&2
  booted journalctl --no-pager --lines 30 >&2
  exit 1
}
booted() { nsenter --target "$systemd" --mount --pid --cgroup --root --wd /usr/bin/env -i PATH=/usr/bin:/bin "$@"; }
# is UNIT PROPERTY VALUE: tests a property of a unit.
is() { [ "$(booted systemctl show --value --property "$2" "$1")" = "$3" ]; }
# await COMMAND…: repeats a command for up to 2 minutes until it succeeds.
await() {
  for _ in $(seq 600); do
    if "$@" >/dev/null 2>&1; then return; fi
    sleep 0.2
  done
  fail "timed out waiting for: $*"
}
logged() { booted journalctl --no-pager --grep "$1"; }

hierarchy=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET || true)
cgroup=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/parley-check-$RANDOM
if [ -z "$hierarchy" ] || ! mkdir "$cgroup"; then
  echo "SKIPPED: cannot create a cgroup for systemd, so the units are only verified, not run" >&2
  exec chroot "$root" systemd-analyze verify --man=no parley-{serve,control,cell,edge}.service
fi
(
  echo 0 >"$cgroup/cgroup.procs"
  exec unshare --mount --pid --cgroup --ipc --uts --fork --kill-child bash "$0" "$root" boot
) &
outer=$!
cleanup() {
  kill -KILL "$outer" || true
  wait "$outer" 2>/dev/null || true
  for _ in $(seq 100); do
    if find "$cgroup" -depth -type d -exec rmdir {} + 2>/dev/null; then return; fi
    sleep 0.1
  done
}
trap cleanup EXIT
find_systemd() { systemd=$(tr -d ' ' <"/proc/$outer/task/$outer/children") && [ -n "$systemd" ]; }
await find_systemd
await is basic.target ActiveState active

# parley serve binds ports 80 and 443, and operator commands need no flags.
booted systemctl start parley-serve
await logged "Parley is up"
logged "https://127.0.0.1/#setup="
await booted parley status
booted curl -fsS --cacert /etc/parley/certs/serve/ca.pem https://127.0.0.1/readyz || fail "parley-serve does not serve HTTPS"
[ "$(booted curl -s -o /dev/null -w '%{redirect_url}' http://127.0.0.1/w)" = https://127.0.0.1/w ] || fail "parley-serve does not redirect HTTP"
booted systemctl stop parley-serve

for spec in serve:9431 control:9400 cell:9410 edge:9420; do
  unit=parley-${spec%:*} alive=(booted curl -fs "127.0.0.1:${spec#*:}/healthz")
  booted systemctl start "$unit"
  await "${alive[@]}"
  booted systemctl reload "$unit"
  # SIGQUIT takes the same path through the Go runtime as a fatal error.
  booted systemctl kill --signal QUIT "$unit"
  await logged "$unit.service: Main process exited, code=killed, status=6/ABRT"
  await "${alive[@]}"
  is "$unit" NRestarts 1 || fail "$unit did not restart exactly once"
  echo "$unit survived a reload, and restarted after a crash"
  if [ "$unit" = parley-serve ]; then
    booted systemctl kill --kill-whom=main --signal STOP "$unit"
    await logged "$unit.service: Watchdog timeout"
    await is "$unit" NRestarts 2
    await is "$unit" ActiveState active
    "${alive[@]}" || fail "$unit reported readiness before it served"
    echo "$unit restarted after it hung"
  fi
  booted systemctl stop "$unit"
  is "$unit" Result success || fail "$unit did not stop cleanly"
done

config=$root/etc/parley/edge.yaml
sed -i 's/^listen: .*/listen: 192.0.2.1:443/' "$config"
booted systemctl start --no-block parley-edge
await logged "parley-edge.service: Main process exited, code=exited, status=5"
ip address add 192.0.2.1/32 dev lo # in check.sh's network namespace
await booted curl -fs 127.0.0.1:9420/healthz
echo "parley-edge restarted until its address was assigned"

echo "unknown_key: 1" >>"$config"
booted systemctl restart parley-edge || true # it may have exited already
await is parley-edge ActiveState failed
is parley-edge ExecMainStatus 2 || fail "invalid configuration did not exit with code 2"
echo "parley-edge stays down with invalid configuration"
