# Three replicas: openssl rand -hex 32 > cluster-key && docker compose up --build
services:
  shop:
    build: .
    deploy:
      replicas: 3
    environment:
      ISOGOSSIP_BIND: ":7946"
      # The service name resolves to the addresses of all replicas.
      ISOGOSSIP_JOIN: shop:7946
      ISOGOSSIP_REPLICAS: "3"
      ISOGOSSIP_CLUSTER_NAME: shop-development
      ISOGOSSIP_KEY_FILE: /run/secrets/cluster-key
    secrets:
      - cluster-key
    # Longer than the shutdown: 5 s for the load balancer, 5 s for open requests, and 34 s at most for leave().
    stop_grace_period: 45s

secrets:
  cluster-key:
    # Compose mounts the file with its owner and mode on the host, and the container runs as uid 1000.
    # If the file has mode 600 and another owner, run: sudo chown 1000 cluster-key
    file: ./cluster-key
