# A complete installation on one machine, or the first machine of a cluster: /etc/parley/serve.yaml.
# See /usr/share/doc/parley/guides/host-a-team.md. The other machines use serve-join.yaml.

# Operator commands find this directory without flags.
data: /var/lib/parley/serve
# Parley listens on ports 80 and 443 and gets a certificate from Let's Encrypt.
url: https://chat.example.com
# acme_email: ops@example.com

# To let other machines join, set the address at which they reach this one, and allow TCP and UDP ports
# 8410 to 8415 between the machines. The region cannot change after the first start.
# advertise: 10.0.0.1
# region: main

# To use a certificate of your own:
# public_cert_dir: /etc/parley/certs/public

# To run behind a proxy on this machine that terminates TLS (see nginx.conf and Caddyfile):
# plain_http: true
# listen: 127.0.0.1:8080

# To reach the internet through an HTTP proxy:
# outbound_proxy: http://proxy.example.com:3128

# To send invitations, password resets and notifications by email:
# smtp: smtp.example.com:587
# smtp_user: parley
# smtp_password_file: /etc/parley/smtp-password
# mail_from: Parley <parley@example.com>

# To back up continuously, with the public key that `parley backup keygen` prints. A directory also
# needs ReadWritePaths= in a systemd drop-in.
# backup_to: /mnt/backups/parley
# backup_key: [age1...]

# Health checks and metrics. For Prometheus on another machine, use this machine's private address.
metrics_listen: 127.0.0.1:9431
