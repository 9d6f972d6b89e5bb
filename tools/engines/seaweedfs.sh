# shellcheck shell=bash
# SeaweedFS as an S3 server: master, volume server, filer and S3 gateway in one process. It has the
# bucket "parley", and a key that may use that bucket but cannot create others. A second key, for
# rotation tests, has the suffix "-next" on both of its parts.

s3_bucket=parley
s3_access_key=parley
grace[seaweedfs]=15

seaweedfs_install() { ensure_cached "seaweedfs-$seaweedfs_version" fetch_program "seaweedfs=$seaweedfs_version" weed; }
seaweedfs_program() { local d; d=$(cached_path "seaweedfs-$seaweedfs_version") && say "$d/weed"; }
seaweedfs_check_installed() { seaweedfs_program >/dev/null; }
seaweedfs_pre_start() { secret s3-secret-key >/dev/null; }
seaweedfs_endpoint() { printf '%s:%d' "$ip" "$(seaweedfs_port 0)"; }
seaweedfs_url() { printf 'http://%s' "$(seaweedfs_endpoint)"; }
seaweedfs_variables() {
  printf '%s\n' "S3_ENDPOINT=$(seaweedfs_url)" "S3_BUCKET=$s3_bucket" "S3_ACCESS_KEY=$s3_access_key" "S3_SECRET_KEY=$(secret s3-secret-key)"
}
seaweedfs_addresses() {
  printf '%s\n' "s3_endpoint=$(seaweedfs_url)" "s3_bucket=$s3_bucket" "s3_access_key=$s3_access_key" "s3_secret_key_file=$dir/s3-secret-key"
}

# seaweedfs_port K prints the set's Kth port; the first serves S3. Sets cannot share ports, because
# SeaweedFS also binds them on 127.0.0.1 and names Unix sockets in /tmp after them.
seaweedfs_port() { printf '%d' $((21000 + ${ip##*.} * 10 + $1)); }
seaweedfs_ports() { seq "$(seaweedfs_port 0)" "$(seaweedfs_port 7)"; }

seaweedfs_configure() {
  mkdir -p "$home/data"
  (umask 077; cat >"$home/s3.json") <<JSON
{"identities": [{
  "name": "parley",
  "credentials": [
    {"accessKey": "$s3_access_key", "secretKey": "$(secret s3-secret-key)"},
    {"accessKey": "$s3_access_key-next", "secretKey": "$(secret s3-secret-key)-next"}
  ],
  "actions": ["Read", "Write", "List"]
}]}
JSON
}

# By default the master creates seven volumes at a time, and one is enough.
seaweedfs_launch() {
  launch WEED_MASTER_VOLUME_GROWTH_COPY_1=1 "$(seaweedfs_program)" -logtostderr server -dir "$home/data" -ip "$ip" -ip.bind "$ip" \
    -master.port "$(seaweedfs_port 7)" -master.port.grpc "$(seaweedfs_port 1)" -master.peers none \
    -master.telemetry=false -master.volumeSizeLimitMB 1024 \
    -volume.port "$(seaweedfs_port 2)" -volume.port.grpc "$(seaweedfs_port 3)" -volume.max 64 -volume.preStopSeconds 0 \
    -filer -filer.port "$(seaweedfs_port 4)" -filer.port.grpc "$(seaweedfs_port 5)" -filer.localSocket "$home/filer.sock" \
    -s3 -s3.port "$(seaweedfs_port 0)" -s3.port.grpc "$(seaweedfs_port 6)" -s3.port.iceberg 0 -s3.localSocket "$home/s3.sock" -s3.config "$home/s3.json"
}

# The master accepts its first write immediately, but delays further ones until it has run for 15 s.
# The node is therefore ready after two. They go to the filer and also create the bucket.
seaweedfs_ready() {
  local probe curl=(curl -sf -m 3 --noproxy '*')
  probe=http://$ip:$(seaweedfs_port 4)/buckets/$s3_bucket/.ready
  "${curl[@]}" "$(seaweedfs_url)/healthz" &&
    "${curl[@]}" --fail-early -X PUT -H 'Content-Type: text/plain' -d ready "$probe" "$probe" &&
    "${curl[@]}" -X DELETE "$probe"
}
