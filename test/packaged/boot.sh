#!/usr/bin/env bash
# boot.sh DIR CGROUP SHARED: boots systemd on a writable overlay of bin/debian, with the test packages in /mnt and SHARED in /srv.
# The machine keeps the caller's network namespace, and ends when this process is killed.
set -euo pipefail
cd "$(dirname "$0")/../.."
dir=$1

if [ $$ != 1 ]; then
  echo $$ >"$dir/pid"
  echo 0 >"$2/cgroup.procs"
  exec setpriv --pdeathsig KILL unshare --mount --pid --cgroup --ipc --uts --fork --kill-child bash test/packaged/boot.sh "$@"
fi
mkdir "$dir"/{upper,work,root}
mount -t overlay overlay -o "lowerdir=$PWD/bin/debian,upperdir=$dir/upper,workdir=$dir/work" "$dir/root"
mount --bind -o ro bin/test-package "$dir/root/mnt"
mount --bind "$3" "$dir/root/srv"
exec bash deploy/check-systemd.sh "$dir/root" boot
