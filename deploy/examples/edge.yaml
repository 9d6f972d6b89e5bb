# Edge configuration: /etc/parley/edge.yaml. Run two or more per region, behind DNS or a load balancer.
id: eu-edge-1
region: eu
dir: /var/lib/parley/edge
cert_dir: /etc/parley/certs/eu-edge-1
etcd: [10.0.1.1:2379, 10.0.1.2:2379, 10.0.1.3:2379]
admin: 127.0.0.1:9400

listen: 0.0.0.0:443
url: https://eu.chat.example
# Directory with the client-facing TLS certificate: cert.pem and key.pem.
public_cert_dir: /etc/parley/certs/public
