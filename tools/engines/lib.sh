# shellcheck shell=bash
# Helpers shared by all engines: output, process control and polling.

# The download cache and the data directory. The user that runs the engines must be able to read both,
# so they cannot be under /root.
if (( EUID == 0 )); then
  cache=${PARLEY_ENGINES_CACHE:-/var/cache/parley-engines}
else
  cache=${PARLEY_ENGINES_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/parley-engines}
fi
run=${PARLEY_ENGINES_DIR:-/var/tmp/parley-engines}
engine_user=parley-engines
deadline=${PARLEY_ENGINES_DEADLINE:-300}   # startup timeout per node, in seconds

# Disable the JVM's C2 compiler, which doubles the CPU cost of startup. Benchmarks enable it with
# PARLEY_ENGINES_JIT=full.
jit=(-XX:+UseSerialGC)
if [[ ${PARLEY_ENGINES_JIT:-small} != full ]]; then jit+=(-XX:TieredStopAtLevel=1); fi

declare -A stop_signal=() # shutdown signal per engine; default TERM
declare -A grace=()       # seconds from the shutdown signal to KILL, per engine; default 30

say() { printf '%s\n' "$*"; }
warn() { printf 'engines: %s\n' "$*" >&2; }
die() { warn "$@"; exit 1; }
usage_error() { warn "$@"; warn "see tools/engines/engines --help"; exit 2; }

now_ms() { local t=${EPOCHREALTIME/[.,]/}; printf '%s' "${t::-3}"; }
since() { local ms=$(($(now_ms) - $1)); printf '%d.%d s' $((ms / 1000)) $((ms % 1000 / 100)); }

# hook NAME ARGUMENT… calls the current engine's function ENGINE_NAME.
hook() { "${engine//-/_}_$1" "${@:2}"; }
has_hook() { declare -F "${engine//-/_}_$1" >/dev/null; }

# Elasticsearch and Postgres refuse to run as root, so all engines run unprivileged.
user=()
if (( EUID == 0 )); then user=(setpriv --reuid="$engine_user" --regid="$engine_user" --clear-groups); fi
as_user() { "${user[@]}" env HOME="$home" "$@"; }
chown_to_engine_user() { if (( EUID == 0 )); then chown -R "$engine_user:$engine_user" "$@"; fi; }
ensure_user() {
  (( EUID != 0 )) || id "$engine_user" >/dev/null 2>&1 ||
    useradd --system --user-group --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin "$engine_user"
}

# process_stat PID prints the state letter and the start time in ticks since boot. The pid file includes
# the start time, so that a process that reuses the pid is never signaled.
process_stat() {
  local stat fields
  { stat=$(<"/proc/$1/stat"); } 2>/dev/null || return 1
  read -ra fields <<<"${stat##*) }"
  printf '%s %s' "${fields[0]}" "${fields[19]}"
}
write_pid_file() {
  local process
  process=$(process_stat "$1") || return 1
  printf '%s %s\n' "$1" "${process#* }" >"$home/pid"
}

# pid prints the current node's pid. It fails if the process has exited or is a zombie.
pid() {
  local number start process
  { read -r number start <"$home/pid"; } 2>/dev/null || return 1
  process=$(process_stat "$number") || return 1
  [[ ${process#* } == "$start" && ${process% *} != Z ]] || return 1
  printf '%s' "$number"
}
alive() { pid >/dev/null; }
is_stopped() { local p process; p=$(pid) && process=$(process_stat "$p") && [[ $process == T* ]]; }

# process_tree PID prints PID and its descendants, parents first. Postgres backends run in their own
# sessions, so a signal to the process group would miss them.
process_tree() {
  local generation=$1
  while [[ -n $generation ]]; do
    say "${generation//,/$'\n'}"
    generation=$(pgrep -d , -P "$generation" || true)
  done
}
signal() {
  local p all
  p=$(pid) || return 1
  mapfile -t all < <(process_tree "$p")
  kill "-$1" "${all[@]}" 2>/dev/null || true
}

# rss_kib prints the node's resident memory. Pages shared by Postgres processes count once per process.
rss_kib() {
  local p sum=0 one member
  p=$(pid) || { printf 0; return; }
  for member in $(process_tree "$p"); do
    one=$(awk '/^VmRSS/ {print $2}' "/proc/$member/status" 2>/dev/null) || one=0
    sum=$((sum + ${one:-0}))
  done
  printf '%d' "$sum"
}

# Timer slack in nanoseconds (TimerSlackNSec in systemd). Idle Cassandra threads poll for work every 10
# µs, which uses a third of the CPU on two cores unless the kernel may delay their wakeups.
timer_slack=500000

# launch COMMAND… starts the node as the engine user, detached from the terminal. It appends the output
# to the node's log and writes the pid file.
launch() {
  printf '%s of %s, %s\n' "$log_mark" "$node" "$(date -u +%FT%TZ)" >>"$home/logs/out.log"
  ( cd "$home"
    { echo "$timer_slack" >/proc/self/timerslack_ns; } 2>/dev/null || : # not supported by every kernel
    exec setsid "${user[@]}" env HOME="$home" "$@" ) </dev/null >>"$home/logs/out.log" 2>&1 &
  write_pid_file "$!"
}

# The log persists across restarts; log_since_start prints the lines since the latest start.
log_mark='== start'
log_since_start() {
  awk -v mark="$log_mark" 'index($0, mark) == 1 {n = 0} {line[n++] = $0} END {for (i = 0; i < n; i++) print line[i]}' "$home/logs/out.log"
}

# await SECONDS COMMAND… retries COMMAND until it succeeds. It returns 1 if the node exits and 2 on
# timeout.
await() {
  local end=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    alive || return 1
    (( SECONDS < end )) || return 2
    sleep 0.2
  done
}
# await_exit SECONDS waits for the node's process to exit.
await_exit() {
  local end=$((SECONDS + $1))
  while alive; do
    (( SECONDS < end )) || return 1
    sleep 0.1
  done
  rm -f "$home/pid"
}

# shutdown_node stops the node gracefully, and kills it if the grace period expires.
shutdown_node() {
  local p wait=${grace[$engine]:-30}
  p=$(pid) || { rm -f "$home/pid"; return 0; }
  kill "-${stop_signal[$engine]:-TERM}" "$p" 2>/dev/null || true
  signal CONT || true # the process may be suspended or may have exited
  await_exit "$wait" && return
  warn "$node of $set did not stop within $wait s; sending SIGKILL"
  signal KILL || true
  await_exit 10 || die "failed to kill $node of $set (pid $p)"
}

listening() { (exec 3<>"/dev/tcp/$1/$2") 2>/dev/null; }
require_free_ports() {
  local port
  for port in "$@"; do
    if listening "$ip" "$port"; then
      die "cannot start $node of $set: $ip:$port is in use; find the process with 'ss -ltnp', or choose another address with --address or $(address_variable)"
    fi
  done
}
