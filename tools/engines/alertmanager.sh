# shellcheck shell=bash
# Prometheus Alertmanager, which the adoption tests run unmodified against Parley's webhooks. Tests
# start it themselves, so it belongs to no set. It comes from Debian, because conda-forge has no build.

alertmanager_install() { command -v prometheus-alertmanager >/dev/null || apt_install prometheus-alertmanager; }
alertmanager_program() { command -v prometheus-alertmanager; }
