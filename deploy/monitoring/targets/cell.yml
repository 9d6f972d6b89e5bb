# List every process of each cell.
- targets: ["10.0.2.1:9411"]
  labels: {region: eu, cell: eu-1}
