# Generates Prometheus scrape targets from the dev.json of `parley dev --admin`:
#
#   for role in control cell edge; do
#     jq --arg role $role -f targets/dev.jq ../../data/dev.json > targets/$role-dev.yml
#   done
def role: if test("^control-[0-9]+$") then "control" elif test("-edge-[0-9]+$") then "edge" else "cell" end;
def labels:
  if $role == "cell" then {region: sub("-[0-9]+$"; ""), cell: .}
  elif $role == "edge" then {region: sub("-edge-[0-9]+$"; "")}
  else {} end;
[.admin[] | select(.name | role == $role) | {targets: [.url | sub("^http://"; "")], labels: (.name | labels)}]
