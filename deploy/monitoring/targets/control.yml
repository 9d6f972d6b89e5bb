# Control plane nodes.
- targets: ["10.0.0.1:9400", "10.0.0.2:9400", "10.0.0.3:9400"]
