# Control node configuration: /etc/parley/control.yaml. Run 3 or 5 nodes on separate machines.
id: control-1
dir: /var/lib/parley/control
cert_dir: /etc/parley/certs/control-1
raft_addr: 10.0.0.1:8402
api_addr: 10.0.0.1:8403
# admin can stop components, so keep it on loopback. metrics_listen is read-only.
admin: 127.0.0.1:9400
metrics_listen: 10.0.0.1:9401

# All control nodes, including this one.
peers:
  - {id: control-1, raft_addr: 10.0.0.1:8402, api_url: https://10.0.0.1:8403}
  - {id: control-2, raft_addr: 10.0.0.2:8402, api_url: https://10.0.0.2:8403}
  - {id: control-3, raft_addr: 10.0.0.3:8402, api_url: https://10.0.0.3:8403}

# Initial operator token, used only on the cluster's first start.
bootstrap_token_file: /etc/parley/operator-token

# The region that this node runs in, or another name for a site outside all regions. Parley checks that
# the quorum survives the loss of a region. See /usr/share/doc/parley/operations/failover.md.
# site: eu
# How long a cell must be failing before its workspaces fail over to their standbys.
# failover_after: 10s
