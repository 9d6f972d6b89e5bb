# shellcheck shell=bash
# A Python environment with http_ece, an independent implementation of Web Push encryption. It is not
# a server and belongs to no set.

http_ece_install() { ensure_cached "http-ece-$http_ece_version" http_ece_fetch; }
http_ece_program() { local d; d=$(cached_path "http-ece-$http_ece_version") && say "$d/bin/python"; }
http_ece_fetch() {
  python3 -c 'import ensurepip' 2>/dev/null || apt_install python3-venv
  python3 -m venv "$1" && "$1/bin/python" -m pip install -q --disable-pip-version-check "http_ece==$http_ece_version"
}
