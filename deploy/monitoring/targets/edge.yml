- targets: ["10.0.3.1:9421", "10.0.3.2:9421"]
  labels: {region: eu}
