# shellcheck shell=bash
# Redis from the distribution's package: a standalone server, and a cluster of three primaries for
# testing sharded pub/sub and redirects.

redis_install() { need_packages "redis-server:$redis_package"; }
redis_check_installed() { command -v redis-server >/dev/null || die "Redis isn't installed; run: $self install"; }
redis_ports() { say 6379; }
redis_endpoint() { printf '%s:6379' "$ip"; }
redis_ready() { [[ $(redis_call PING) == PONG ]]; }
redis_configure() { redis_conf >"$home/redis.conf"; }
redis_launch() { launch redis-server "$home/redis.conf"; }

redis_cluster_install() { redis_install; }
redis_cluster_check_installed() { redis_check_installed; }
redis_cluster_ports() { say $((6380 + number)) $((16380 + number)); }
redis_cluster_endpoint() { printf '%s:%d' "$ip" $((6380 + number)); }
redis_cluster_ready() { redis_ready; }
redis_cluster_configure() {
  {
    redis_conf
    say cluster-enabled yes
    say cluster-config-file "$home/nodes.conf"
    say cluster-node-timeout 3000
    say cluster-require-full-coverage no
    # Otherwise peers would use the source address of this node's connections, 127.0.0.1.
    say cluster-announce-ip "$ip"
  } >"$home/redis.conf"
}
redis_cluster_launch() { redis_launch; }

redis_port() { hook ports | cut -d ' ' -f 1; }
redis_call() { redis-cli -h "$ip" -p "$(redis_port)" "$@" 2>/dev/null; }
redis_conf() {
  mkdir -p "$home/data"
  cat <<CONF
bind $ip
port $(redis_port)
dir $home/data
daemonize no
appendonly yes
appendfsync everysec
save ""
maxmemory 256mb
maxmemory-policy noeviction
CONF
}

# If all three nodes are running, create the cluster on first start and wait until each node sees all
# slots.
redis_cluster_post_start() {
  local k
  for k in 3 2 1; do
    use_node "redis-cluster-$k"
    alive || return 0
  done
  if [[ $(redis_call CLUSTER INFO) == *cluster_slots_assigned:0* ]]; then
    # shellcheck disable=SC2046 # word splitting is intended
    timeout 60 redis-cli --cluster create $(endpoints redis-cluster | tr , ' ') --cluster-replicas 0 --cluster-yes >>"$home/logs/create.log" 2>&1 ||
      die "failed to create the Redis cluster of $set; see $home/logs/create.log, then run: $self wipe $set redis-cluster"
  fi
  await 30 redis_cluster_healthy || die "the Redis cluster of $set is not healthy after 30 s; see $home/logs/out.log"
}
redis_cluster_healthy() {
  local k info
  for k in 1 2 3; do
    info=$(use_node "redis-cluster-$k"; redis_call CLUSTER INFO)
    [[ $info == *cluster_state:ok* && $info == *cluster_slots_ok:16384* ]] || return 1
  done
}
# Wiping all nodes recreates the cluster. A node that is wiped alone keeps its membership and slots.
redis_cluster_reset_membership() { rm -f "$home/nodes.conf"; }
