# shellcheck shell=bash
# The npm package oidc-provider, an independent OpenID Connect provider that the browser tests sign in
# with. It belongs to no set. The path is the package's main module.

oidc_provider_version=9.16.1

oidc_provider_install() { ensure_cached "oidc-provider-$oidc_provider_version" oidc_provider_fetch; }
oidc_provider_program() {
  local d
  d=$(cached_path "oidc-provider-$oidc_provider_version") && say "$d/node_modules/oidc-provider/lib/index.js"
}
oidc_provider_fetch() {
  npm install --prefix "$1" --save-exact --ignore-scripts --no-audit --no-fund --loglevel=error \
    "oidc-provider@$oidc_provider_version" >&2
}
