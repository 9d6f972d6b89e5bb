#!/bin/sh
# Validates the config and starts a process that outlives Terraform. If READY is set, waits until
# that pattern appears in the log.
set -eu
umask 077
mkdir -p "$DIR" "$(dirname "$CA")"
# The lock keeps concurrent runs from each creating a CA. ISSUE is unquoted to split it into arguments.
# shellcheck disable=SC2086
flock "$CA.lock" "$PARLEY" pki issue --ca "$CA" $ISSUE --host "$HOST" --out "$DIR/certs"
file="$DIR/$ROLE.yaml"
printf '%s' "$CONFIG" > "$file"
if [ "$ROLE" = etcd ]; then
  set -- "$ETCD" --config-file "$file"
else
  "$PARLEY" "$ROLE" --config "$file" --check-config
  set -- "$PARLEY" "$ROLE" --config "$file"
fi
touch "$DIR/log"
log_offset=$(wc -c < "$DIR/log")
setsid "$@" < /dev/null >> "$DIR/log" 2>&1 &
pid=$!
echo $pid > "$DIR/pid"
[ -n "${READY:-}" ] || exit 0
left=120
until tail -c "+$((log_offset + 1))" "$DIR/log" | grep -q "$READY"; do
  left=$((left - 1))
  if [ "$left" -eq 0 ] || ! kill -0 "$pid" 2> /dev/null; then
    echo "$1 is not ready; last lines of $DIR/log:" >&2
    tail -n 20 "$DIR/log" >&2
    exit 1
  fi
  sleep 0.5
done
