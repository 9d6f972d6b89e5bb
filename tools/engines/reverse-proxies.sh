# shellcheck shell=bash
# nginx and Caddy from Debian, which the adoption tests run with the configurations in deploy/examples.
# Tests start them themselves, so they belong to no set.

nginx_install() { nginx_program >/dev/null || install_web_server nginx; }
nginx_program() { PATH=$PATH:/usr/sbin command -v nginx; }

caddy_install() { caddy_program >/dev/null || install_web_server caddy; }
caddy_program() { command -v caddy; }

# install_web_server PACKAGE also disables the package's service, which would take port 80 at the next boot.
install_web_server() {
  apt_install "$1"
  disable_services "$1"
}
