# A complete installation on one machine: /etc/parley/serve.yaml.
# See /usr/share/doc/parley/operations/serve.md.

# Operator commands find this directory without flags.
data: /var/lib/parley/serve
# Parley listens on ports 80 and 443 and gets a certificate from Let's Encrypt.
url: https://chat.example.com
# acme_email: ops@example.com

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

# Health checks and metrics.
metrics_listen: 127.0.0.1:9431
