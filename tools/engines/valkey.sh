# shellcheck shell=bash
# Valkey. The tests of the Redis driver start it themselves, as a standalone server, a cluster and
# sentinels. It needs a newer OpenSSL than Debian 12 has, so the cache holds its whole environment.

valkey_install() { ensure_cached "valkey-$valkey_version" fetch_environment "valkey-server=$valkey_version"; }
valkey_program() { local d; d=$(cached_path "valkey-$valkey_version") && say "$d/prefix/bin/valkey-server"; }
