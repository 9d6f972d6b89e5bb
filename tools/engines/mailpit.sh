# shellcheck shell=bash
# Mailpit, an SMTP server that keeps every message and shows it through an HTTP API and a web page.

mailpit_install() { ensure_cached "mailpit-$mailpit_version" fetch_program "mailpit=$mailpit_version" mailpit; }
mailpit_program() { local d; d=$(cached_path "mailpit-$mailpit_version") && say "$d/mailpit"; }
mailpit_check_installed() { mailpit_program >/dev/null; }
mailpit_ports() { say 1025 8025; }
mailpit_endpoint() { printf '%s:1025' "$ip"; }
mailpit_variables() { say "MAILPIT_API=http://$ip:8025"; }
mailpit_addresses() { say "mailpit_api=http://$ip:8025"; }
mailpit_ready() { curl -sf -m 3 --noproxy '*' "http://$ip:8025/readyz" && listening "$ip" 1025; }
mailpit_configure() { mkdir -p "$home/data"; }

# Mailpit makes no outgoing requests without its version check and reverse DNS. Tests inject SMTP
# errors through /api/v1/chaos.
mailpit_launch() {
  launch "$(mailpit_program)" --smtp "$ip:1025" --listen "$ip:8025" --database "$home/data/mailpit.db" --max 0 \
    --disable-version-check --smtp-disable-rdns --enable-chaos --smtp-auth-accept-any --smtp-auth-allow-insecure
}
