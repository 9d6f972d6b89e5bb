#!/usr/bin/env bash
# Smoke-tests the Debian package in bin/package. Installs it into a clean debootstrap chroot, then
# runs `parley dev` and the commands of the roles' systemd units with the example configurations.
# Finally it boots the chroot's own systemd, and checks which failures restart a role.
# Requires root. Uses separate namespaces, so no process outlives the script.
# The chroot in bin/debian is kept for the next run.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD/bin/debian

if [ "${1:-}" != inside ]; then
  bash deploy/debian-root.sh
  exec unshare --mount --mount-proc --net --pid --fork --kill-child "$0" inside
fi
mount -t proc proc "$root/proc"
ip link set lo up

step() { printf '\n== %s\n' "$*"; }
fail() {
  echo "FAILED: $*" >&2
  exit 1
}
in_root() { "${inside[@]}" "$@"; }
inside=(chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/tmp PARLEY_DEV=/var/lib/parley/dev/dev.json)
as_parley=("${inside[@]}" setpriv --reuid=parley --regid=parley --clear-groups "--inh-caps=-all,+net_bind_service" "--ambient-caps=-all,+net_bind_service")
running=()

# wait_for_log NAME PATTERN: waits up to 2 minutes for PATTERN in the log of process NAME.
wait_for_log() {
  local log=$root/tmp/$1.log
  for _ in $(seq 600); do
    if grep -q -- "$2" "$log"; then return; fi
    sleep 0.2
  done
  tail -n 20 "$log" >&2
  fail "timed out waiting for $1 to log: $2"
}

step "install"
in_root dpkg --purge parley
rm -rf "$root"/tmp/*
cp bin/package/parley_*.deb "$root/tmp/parley.deb"
in_root dpkg --install /tmp/parley.deb
in_root parley version
for file in usr/share/man/man1/parley-cell-drain.1.gz usr/share/bash-completion/completions/parley usr/lib/sysctl.d/50-parley.conf \
  etc/needrestart/conf.d/parley.conf usr/share/parley/terraform/examples/cloud-init/{main.tf,membership.tf,cloud-init.yaml.tftpl} \
  usr/share/doc/parley/{guides/host-a-team.md,operations/upgrades.md,runbooks/no-leader.md} \
  usr/share/parley/helm/parley/{Chart,values}.yaml \
  usr/share/parley/terraform/modules/cell/local/main.tf usr/share/terraform/plugins/parley.internal/parley/parley/*/linux_*/terraform-provider-parley_v*; do
  compgen -G "$root/$file" >/dev/null || fail "the package did not install /$file"
done

step "parley dev"
"${as_parley[@]}" parley dev --data /var/lib/parley/dev >"$root/tmp/dev.log" 2>&1 &
dev=$!
wait_for_log dev "Press Ctrl-C"
cat "$root/tmp/dev.log"

# The roles use the development cluster's CA, and the cell and edge register in its regional etcd.
# Example addresses are mapped to loopback: 10.0.0.1 becomes 127.10.0.1.
etcd=$(in_root parley region show eu -o json | grep -o '127.0.0.1:[0-9]*' | head -n 1)
for role in control cell edge; do
  sed -E "s/\b(eu|eu-edge)-1\b/\1-9/g; s/\beu-1-/eu-9-/g; s/^etcd: .*/etcd: [$etcd]/; s/\b10\.0\./127.10./g; s/0\.0\.0\.0:443/127.10.3.1:443/; /^public_cert_dir:/d; s,https://eu.chat.example,https://127.10.3.1," \
    "$root/usr/share/doc/parley/examples/$role.yaml" >"$root/etc/parley/$role.yaml"
done
certificate() { in_root parley pki issue --ca /var/lib/parley/dev/ca --out "/etc/parley/certs/$1" --name "$1" "${@:2}"; }
for n in 1 2 3; do certificate "control-$n" --role control --host "127.10.0.$n"; done
certificate eu-9 --role gateway --region eu --cell eu-9 --host 127.10.2.1
certificate eu-edge-9 --role edge --region eu --host 127.10.3.1
certificate serve --role edge --host 127.0.0.1
sed 's,^url: .*,url: https://127.0.0.1,; s,^# public_cert_dir: .*,public_cert_dir: /etc/parley/certs/serve,' \
  "$root/usr/share/doc/parley/examples/serve.yaml" >"$root/etc/parley/serve.yaml"
echo "pot_for-the-first-start-only" >"$root/etc/parley/operator-token"
in_root chown -R root:parley /etc/parley
in_root chmod -R g+rX /etc/parley

# unit ROLE NAME [FLAG…]: runs the ExecStart command of a role's unit as the parley user.
unit() {
  local command
  command=$(sed -n 's/^ExecStart=//p' "$root/usr/lib/systemd/system/parley-$1.service")
  # shellcheck disable=SC2086 # word splitting is intended
  "${as_parley[@]}" $command --check-config "${@:3}"
  # shellcheck disable=SC2086
  "${as_parley[@]}" $command "${@:3}" >"$root/tmp/$2.log" 2>&1 &
  running=($! "${running[@]}")
}

step "parley-control (three nodes)"
unit control control-1
for n in 2 3; do
  unit control "control-$n" --id "control-$n" --dir "/var/lib/parley/control-$n" --cert-dir "/etc/parley/certs/control-$n" \
    --raft-addr "127.10.0.$n:8402" --api-addr "127.10.0.$n:8403" --admin "127.10.0.$n:9400" --metrics-listen "127.10.0.$n:9401"
done
for n in 1 2 3; do wait_for_log "control-$n" '"msg":"ready"'; done
in_root parley status --control https://127.10.0.2:8403 --ca /var/lib/parley/dev/ca/ca.pem --token @/etc/parley/operator-token

step "parley-cell and parley-edge"
in_root parley cell create eu-9 --region eu
unit cell eu-9
unit edge eu-edge-9
wait_for_log eu-9 '"msg":"ready"'
wait_for_log eu-edge-9 '"msg":"ready"'
in_root parley workspace create --slug trial --region eu --pin eu-9
in_root parley seed --workspace trial --users 3 --channels 2 --members-per-channel 2 --edge https://127.10.3.1 --ca /var/lib/parley/dev/ca/ca.pem

for _ in $(seq 120); do # wait for the new cell's first report
  if in_root parley status >/dev/null 2>&1; then break; fi
  sleep 1
done
in_root parley status
for address in 127.10.0.1:9401 127.10.2.1:9411 127.10.3.1:9421; do
  in_root curl -fsS "$address/metrics" | grep '^process_open_fds' || fail "no metrics at $address"
done

step "stop"
for pid in "${running[@]}" "$dev"; do
  kill -TERM "$pid"
  wait "$pid" || fail "graceful shutdown failed with exit status $?"
done

step "systemd"
bash deploy/check-systemd.sh "$root"

step "remove and purge"
in_root dpkg --remove parley
[ -e "$root/var/lib/parley/eu-9" ] || fail "dpkg --remove deleted the data directory"
[ -e "$root/etc/parley/cell.yaml" ] || fail "dpkg --remove deleted the configuration"
in_root dpkg --purge parley
for left in usr/bin/parley var/lib/parley etc/parley usr/share/doc/parley; do
  if [ -e "$root/$left" ]; then fail "/$left still exists after dpkg --purge"; fi
done
printf '\n== package check passed\n'
