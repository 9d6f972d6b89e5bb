# shellcheck shell=bash
# Elasticsearch 9, assembled from the server's jars and its HTTP transport. These functions replace those
# of elasticsearch.sh if PARLEY_ENGINES_ELASTICSEARCH_MAJOR is 9.

elasticsearch_version=$elasticsearch9_version

elasticsearch_install() {
  ensure_cached "openjdk-$elasticsearch9_java" fetch_environment "openjdk=$elasticsearch9_java"
  ensure_cached "elasticsearch-$elasticsearch_version" elasticsearch_assemble
}
elasticsearch_jdk() { printf '%s/prefix/lib/jvm' "$(cached_path "openjdk-$elasticsearch9_java")"; }

elasticsearch_assemble() {
  local module=$1/modules/transport-netty4 jar
  fetch_jars "$1/lib" "org.elasticsearch:elasticsearch:$elasticsearch_version" || return 1
  fetch_jars "$module" "org.elasticsearch.plugin:transport-netty4:$elasticsearch_version" || return 1
  for jar in "$1"/lib/*; do rm -f "$module/${jar##*/}"; done # the server rejects duplicate classes
  printf '%s\n' name=transport-netty4 description=transport classname=org.elasticsearch.transport.netty4.Netty4Plugin \
    {,elasticsearch.}"version=$elasticsearch_version" "java.version=$elasticsearch9_java" >"$module/plugin-descriptor.properties"
  "$(elasticsearch_jdk)/bin/javac" -proc:none -cp "$1/lib/*" -d "$1/launcher" "$here/ElasticsearchNode.java"
}

elasticsearch_check_installed() {
  [[ $set != secure ]] || die "Elasticsearch 9 is installed without its security module; unset PARLEY_ENGINES_ELASTICSEARCH_MAJOR for the set secure"
  elasticsearch_home >/dev/null
}
elasticsearch_log() { printf '%s' "$home/logs/out.log"; }

elasticsearch_configure() {
  mkdir -p "$home"/{conf,data,tmp}
  elasticsearch_settings >"$home/conf/elasticsearch.yml"
}

elasticsearch_launch() {
  local product
  product=$(elasticsearch_home)
  launch "$(elasticsearch_jdk)/bin/java" -Xms256m -Xmx256m "${jit[@]}" -XX:-UsePerfData -XX:+ExitOnOutOfMemoryError \
    -Djava.io.tmpdir="$home/tmp" -cp "$product/launcher:$product/lib/*" ElasticsearchNode "$product" "$home/conf"
}
