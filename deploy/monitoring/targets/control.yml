# Control plane nodes.
- targets: ["10.0.0.1:9401", "10.0.0.2:9401", "10.0.0.3:9401"]
