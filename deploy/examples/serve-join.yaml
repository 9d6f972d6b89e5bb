# A machine that joins a cluster: /etc/parley/serve.yaml. It takes the URL, certificate, mail, file and
# backup settings from the cluster. See /usr/share/doc/parley/guides/high-availability.md.
#
# Install the version that the cluster runs, and allow TCP and UDP ports 8410 to 8415 between all
# machines. Get a token with `parley node token` on a machine of the cluster. Then, as root:
#
#   install -o parley -m 0400 /dev/stdin /etc/parley/join-token    # paste the token and press Ctrl-D
#   systemctl enable --now --no-block parley-serve
#   journalctl -u parley-serve -f
#
# The service retries while it cannot reach the cluster or a port is blocked. After any other refusal it
# stays down; correct the cause that the journal names, and start it again.

data: /var/lib/parley/serve
# The file can be deleted once the machine has joined.
join: "@/etc/parley/join-token"

# A name that reaches only this machine. Clients move there when theirs is silent.
# machine_url: https://chat-2.example.com

# The address at which the other machines reach this one, if the detected one is wrong:
# advertise: 10.0.0.2

# The region cannot change later.
# region: main

# To only vote, without storing messages or serving users:
# witness: true

# If the cluster runs behind a proxy (plain_http), each machine needs its own listen address:
# listen: 127.0.0.1:8080

# If the cluster backs up to a directory, mount it here too, and add it to ReadWritePaths= in a
# systemd drop-in.

# Health checks and metrics. For Prometheus on another machine, use this machine's private address.
metrics_listen: 127.0.0.1:9431
