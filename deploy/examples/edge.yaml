# Edge configuration: /etc/parley/edge.yaml. Run two or more per region, behind DNS or a load balancer.
id: eu-edge-1
region: eu
dir: /var/lib/parley/edge
cert_dir: /etc/parley/certs/eu-edge-1
etcd: [10.0.1.1:2379, 10.0.1.2:2379, 10.0.1.3:2379]
# admin can stop components, so keep it on loopback. metrics_listen is read-only.
admin: 127.0.0.1:9420
metrics_listen: 10.0.3.1:9421

listen: 0.0.0.0:443
url: https://eu.chat.example
# Directory with the client-facing TLS certificate: cert.pem and key.pem, or the files of certbot or cert-manager.
public_cert_dir: /etc/parley/certs/public

# Behind a load balancer, set one of these so that the edge sees client addresses. See
# /usr/share/doc/parley/operations/processes.md.
# proxy_protocol_from: [10.0.4.1, 10.0.4.2]
# trusted_proxies: [10.0.4.1, 10.0.4.2]

# TCP address at which edges of other regions relay through this one when they cannot reach a cell.
# relay_addr: 10.0.3.1:8444
