#!/bin/sh
# Changes a region's additional etcd members, one at a time, until they match MEMBERS. Each line of
# MEMBERS holds a name, a peer URL and a JSON config. It is safe to run again after an interruption.
#
# A member's directory holds its peer URL in "peer" from before it is added until it is removed.
set -eu
umask 077
process="$(dirname "$0")/../../process/local"

# change runs "parley region etcd". It retries, because members that have just started need a few
# seconds to elect a leader. Exit code 2 is a usage error.
change() {
  left=15
  until "$PARLEY" region etcd "$@" < /dev/null; do
    status=$?
    left=$((left - 1))
    if [ "$status" -eq 2 ] || [ "$left" -eq 0 ]; then exit "$status"; fi
    sleep 2
  done
}

running() { [ -f "$dir/pid" ] && tr '\0' ' ' 2> /dev/null < "/proc/$(cat "$dir/pid")/cmdline" | grep -qF -e "--config-file $dir/"; }
has_data() { [ -d "$dir/data/member/wal" ]; }
stop() { DIR=$dir sh "$process/stop.sh"; }
start() { DIR=$dir CONFIG=$1 ROLE=etcd READY='' ISSUE="--role etcd --name $name --region $REGION" sh "$process/start.sh"; }
wanted() { printf '%s\n' "$MEMBERS" | cut -d ' ' -f 1,2 | grep -qxF "$name $(cat "$dir/peer")"; }

# Start the members that are down, because the changes below need a quorum.
for dir in "$MEMBERS_DIR"/*; do
  name=${dir##*/}
  if [ -f "$dir/peer" ] && has_data && ! running; then start "$(cat "$dir/etcd.yaml")"; fi
done

# Remove the members that are no longer wanted, have a new peer URL or have lost their data.
for dir in "$MEMBERS_DIR"/*; do
  name=${dir##*/}
  if [ ! -f "$dir/peer" ] || { wanted && has_data; }; then continue; fi
  change remove-member "$REGION" "$(cat "$dir/peer")"
  stop
  rm -rf "$dir/data"
  rm "$dir/peer"
done

printf '%s\n' "$MEMBERS" | while read -r name peer config; do
  [ -n "$name" ] || continue
  dir="$MEMBERS_DIR/$name"
  if [ ! -f "$dir/peer" ]; then
    mkdir -p "$dir"
    printf '%s' "$peer" > "$dir/peer"
    change add-member "$REGION" "$name" --peer-url "$peer" --no-wait > "$dir/join.env"
  fi
  if ! running || [ "$(cat "$dir/started-with" 2> /dev/null)" != "$ETCD $config" ]; then
    stop
    cluster=$(sed -n 's/^ETCD_INITIAL_CLUSTER=//p' "$dir/join.env")
    start "${config%\}},\"initial-cluster\":\"$cluster\",\"initial-cluster-state\":\"existing\"}"
    printf '%s' "$ETCD $config" > "$dir/started-with"
  fi
  # For a member that already votes, this only waits until it is healthy.
  "$PARLEY" region etcd promote "$REGION" "$peer" --wait 5m < /dev/null || {
    tail -n 20 "$dir/log" >&2
    exit 1
  }
done
