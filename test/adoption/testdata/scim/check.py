"""Runs scim2-tester against SCIM_URL. Any result but a pass, including a warning or a skipped check, is a failure."""

import os
import sys

from httpx2 import Client
from scim2_client.engines.httpx2 import SyncSCIMClient
from scim2_tester import check_server

headers = {"Authorization": "Bearer " + os.environ["SCIM_TOKEN"]}
http = Client(base_url=os.environ["SCIM_URL"], headers=headers, timeout=60, trust_env=False)
results = check_server(SyncSCIMClient(http), seed=1)
failed = [r for r in results if r.status.outcome.name != "PASSED"]
for r in failed:
    print(r.status.name, r.resource_type, r.title, r.reason)
print(f"{len(results) - len(failed)} of {len(results)} checks passed")
if failed or not {"User", "Group"} <= {r.resource_type for r in results}:
    sys.exit(1)
