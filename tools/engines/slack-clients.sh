# shellcheck shell=bash
# Slack's official client libraries and Slack Machine, which the adoption tests run unmodified. They are
# not a server and belong to no set. The path is a directory that contains python/bin/python, which
# can import slack_sdk, slack_bolt and machine, and node_modules, which has @slack/web-api and @slack/bolt.

slack_sdk_version=3.53.0
slack_bolt_python_version=1.31.2
slack_web_api_version=8.8.0
slack_bolt_node_version=5.2.0
slack_machine_version=0.40.1
slack_clients_name=slack-clients-$slack_sdk_version-$slack_bolt_python_version-$slack_web_api_version-$slack_bolt_node_version-$slack_machine_version

slack_clients_install() { ensure_cached "$slack_clients_name" slack_clients_fetch; }
slack_clients_program() { local d; d=$(cached_path "$slack_clients_name") && say "$d"; }
slack_clients_fetch() {
  python3 -c 'import ensurepip' 2>/dev/null || apt_install python3-venv
  python3 -m venv "$1/python" &&
    "$1/python/bin/python" -m pip install -q --disable-pip-version-check \
      "slack_sdk==$slack_sdk_version" "slack_bolt==$slack_bolt_python_version" "slack-machine==$slack_machine_version" &&
    npm install --prefix "$1" --save-exact --ignore-scripts --no-audit --no-fund --loglevel=error \
      "@slack/web-api@$slack_web_api_version" "@slack/bolt@$slack_bolt_node_version" >&2
}
