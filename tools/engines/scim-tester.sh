# shellcheck shell=bash
# A Python environment with scim2-tester, which checks a SCIM server against the RFCs. It is not a server
# and belongs to no set.

scim2_tester_version=0.6.5
scim2_client_version=0.14.1
scim2_models_version=0.12.4
scim_tester_name=scim-tester-$scim2_tester_version-$scim2_client_version-$scim2_models_version

scim_tester_install() { ensure_cached "$scim_tester_name" scim_tester_fetch; }
scim_tester_program() { local d; d=$(cached_path "$scim_tester_name") && say "$d/bin/python"; }
scim_tester_fetch() {
  python3 -c 'import ensurepip' 2>/dev/null || apt_install python3-venv
  python3 -m venv "$1" && "$1/bin/python" -m pip install -q --disable-pip-version-check \
    "scim2-tester[httpx2]==$scim2_tester_version" "scim2-client==$scim2_client_version" "scim2-models==$scim2_models_version"
}
