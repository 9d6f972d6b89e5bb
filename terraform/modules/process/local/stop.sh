#!/bin/sh
# Stops the process recorded in $DIR/pid, if it is still running, and waits for it to exit.
set -eu
[ -f "$DIR/pid" ] || exit 0
pid=$(cat "$DIR/pid")
ours() { tr '\0' ' ' < "/proc/$pid/cmdline" 2> /dev/null | grep -qF -e "--config $DIR/" -e "--config-file $DIR/"; }
if ours; then kill "$pid"; fi
left=60
while ours; do
  left=$((left - 1))
  if [ "$left" -eq 0 ]; then
    echo "process $pid of $DIR did not exit within 60 s" >&2
    exit 1
  fi
  sleep 1
done
rm "$DIR/pid"
