# Five nodes in five jurisdictions, two coordinators, ready keys, the `api` gateway, the console, and
# a container for commands.
#
#   docker compose up --build --wait        (--detach with Compose 1.29)
#   docker compose exec console cat /tmp/address
#   curl 127.0.0.1:8300/v1/encrypt -d '{"key": "example", "plaintext": "aGVsbG8="}' \
#       -H "Authorization: Bearer $(docker compose exec -T api cat /data/token)"
#
# The CLI acts as the operator, or as the client:
#
#   docker compose run --rm cli quorate key create demo --purpose wrap --client client
#   docker compose run --rm -T cli quorate --home /operator/client encrypt --key demo <README.md >secret.qrt
#   docker compose run --rm -T cli quorate --home /operator/client decrypt <secret.qrt
#
# Applications on this machine use the cluster too, with a client's home of their own:
#
#   docker compose run --rm -T cli client-home | tar x
#   quorate --home quorate-client decrypt <secret.qrt
#
# docs/start/docker-compose.md says what the build costs and how to do without it.
#
# Each node has a network of its own without a way out, which it shares with the coordinators alone,
# and makes its private keys in its own volumes. Public parts and the roster travel through volumes
# with one writer each. It is a rehearsal of a real cluster, not a protection: whoever owns this
# machine owns all five nodes, and the operator's and the client's keys lie in one volume.

x-quorate: &quorate
  image: quorate:local
  pull_policy: never
  user: "10001:10001"
  read_only: true
  tmpfs: ["/tmp:size=64m,mode=1777,noexec,nosuid,nodev"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits: {core: 0}
  logging: {driver: json-file, options: {max-size: 10m, max-file: "3"}}
  # In a network without a way out, Docker's name server is silent about a stopped container.
  dns_opt: ["timeout:1", "attempts:1"]

x-server: &server
  <<: *quorate
  depends_on: [operator]
  restart: unless-stopped
  # Longer than the programs take to drain.
  stop_grace_period: 30s

x-node: &node
  <<: *server
  # In a volume of its own, so that a copy of the home lacks the key-encryption key.
  environment: {QUORATE_KEK_FILE: /kek/kek}

x-front: &front
  <<: *server
  depends_on: {keys: {condition: service_completed_successfully}}
  networks: [clients, published]

services:
  # Runs once: waits for the public parts, puts the roster together and signs it, without a network.
  # The others depend on it because it alone builds the image: a second build of the same tag at the
  # same time fails in newer versions of Compose.
  operator:
    <<: *quorate
    build:
      context: .
      dockerfile: deploy/Dockerfile
      args:
        # `dist` is the production build, with link-time optimisation.
        BUILD_PROFILE: ${QUORATE_BUILD_PROFILE:-quick}
        BUILD_IMAGE: ${QUORATE_BUILD_IMAGE:-rust:1.100-bookworm}
        RUNTIME_IMAGE: ${QUORATE_RUNTIME_IMAGE:-debian:bookworm-slim}
    command: [operator, "3", node-1, node-2, node-3, node-4, node-5]
    network_mode: none
    healthcheck: {disable: true}
    volumes:
      - operator:/operator
      - roster:/roster
      - node-1-public:/public/node-1:ro
      - node-2-public:/public/node-2:ro
      - node-3-public:/public/node-3:ro
      - node-4-public:/public/node-4:ro
      - node-5-public:/public/node-5:ro
      - coordinator-public:/public/coordinator:ro
      - coordinator-2-public:/public/coordinator-2:ro

  node-1:
    <<: *node
    command: [node, --name, node-1, --endpoint, "node-1:7400", --provider, Hetzner, --home-jurisdiction, DE, --location, DE]
    networks: [node-1]
    volumes: ["node-1:/data", "node-1-kek:/kek", "node-1-public:/public", "roster:/roster:ro"]

  node-2:
    <<: *node
    command: [node, --name, node-2, --endpoint, "node-2:7400", --provider, OVHcloud, --home-jurisdiction, FR, --location, FR]
    networks: [node-2]
    volumes: ["node-2:/data", "node-2-kek:/kek", "node-2-public:/public", "roster:/roster:ro"]

  node-3:
    <<: *node
    command: [node, --name, node-3, --endpoint, "node-3:7400", --provider, Infomaniak, --home-jurisdiction, CH, --location, CH]
    networks: [node-3]
    volumes: ["node-3:/data", "node-3-kek:/kek", "node-3-public:/public", "roster:/roster:ro"]

  node-4:
    <<: *node
    command: [node, --name, node-4, --endpoint, "node-4:7400", --provider, UpCloud, --home-jurisdiction, FI, --location, FI]
    networks: [node-4]
    volumes: ["node-4:/data", "node-4-kek:/kek", "node-4-public:/public", "roster:/roster:ro"]

  node-5:
    <<: *node
    command: [node, --name, node-5, --endpoint, "node-5:7400", --provider, Bahnhof, --home-jurisdiction, SE, --location, SE]
    networks: [node-5]
    volumes: ["node-5:/data", "node-5-kek:/kek", "node-5-public:/public", "roster:/roster:ro"]

  # Reaches every node and holds nothing but its own TLS key.
  coordinator:
    <<: *server
    command: [coordinator, --name, coordinator, --endpoint, "coordinator:7500"]
    networks: [node-1, node-2, node-3, node-4, node-5, clients, published]
    ports: ["127.0.0.1:${QUORATE_PORT:-7500}:7500"]
    volumes: ["coordinator:/data", "coordinator-public:/public", "roster:/roster:ro"]

  # Serves when the first one does not. The roster of a cluster that was made without it does not name
  # it: there it does not start until `quorate cluster coordinator add` has its public part.
  coordinator-2:
    <<: *server
    command: [coordinator, --name, coordinator-2, --endpoint, "coordinator-2:7500"]
    networks: [node-1, node-2, node-3, node-4, node-5, clients, published]
    ports: ["127.0.0.1:${QUORATE_PORT_2:-7501}:7500"]
    volumes: ["coordinator-2:/data", "coordinator-2-public:/public", "roster:/roster:ro"]

  # Runs once: waits for the nodes, creates the ready keys, and gives the gateway its home and token.
  # `up --wait` takes a container's end for a failure, unless a service awaits it as this one and
  # `api` do.
  keys:
    <<: *quorate
    command: [keys, example]
    depends_on:
      operator: {condition: service_completed_successfully}
      coordinator: {condition: service_started}
      node-1: {condition: service_started}
      node-2: {condition: service_started}
      node-3: {condition: service_started}
      node-4: {condition: service_started}
      node-5: {condition: service_started}
    networks: [clients]
    healthcheck: {disable: true}
    volumes: ["operator:/operator", "api:/data"]
    environment: {QUORATE_HOME: /operator/operator-1}

  # gRPC and HTTP/JSON for applications in any language. It has the client's key, and not the operator's.
  api:
    <<: *front
    command: [quorate-gateway, api, --home, /data/client, --listen, "0.0.0.0:8300", --allow-plaintext, --token-file, /data/token]
    # Not readiness: `up --wait` fails at once on a container that a stopped node has left unhealthy.
    healthcheck: {test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/8300"]}
    ports: ["127.0.0.1:${QUORATE_API_PORT:-8300}:8300"]
    volumes: ["api:/data"]

  # The operator's view. It listens on the published port, so the address that it prints fits the host.
  console:
    <<: *front
    command: [console, --listen, "0.0.0.0:${QUORATE_CONSOLE_PORT:-7480}"]
    environment: {QUORATE_HOME: /operator/operator-1, QUORATE_STATE: /tmp/state}
    # The console reads the accepted risks from `cluster.toml` there.
    working_dir: /operator
    stop_signal: SIGINT
    healthcheck: {test: [CMD, test, -s, /tmp/address]}
    ports: ["127.0.0.1:${QUORATE_CONSOLE_PORT:-7480}:${QUORATE_CONSOLE_PORT:-7480}"]
    volumes: ["operator:/operator:ro"]

  # For commands, as the operator unless --home says otherwise: `docker compose run --rm cli quorate ...`.
  cli:
    <<: *quorate
    profiles: [cli]
    depends_on: {coordinator: {condition: service_healthy}}
    networks: [clients]
    healthcheck: {disable: true}
    volumes: ["operator:/operator", "roster:/roster:ro"]
    # `recovery lead` and others write to the current folder.
    working_dir: /operator
    environment:
      QUORATE_HOME: /operator/operator-1
      # Where applications on this machine find the coordinators; `client-home` writes it down.
      QUORATE_PUBLISHED: 127.0.0.1:${QUORATE_PORT:-7500} 127.0.0.1:${QUORATE_PORT_2:-7501}

  # The profile `postgres`: Transit with its store in a database. docs/start/docker-compose.md has the first steps.
  postgres:
    <<: *quorate
    profiles: [postgres]
    image: ${QUORATE_POSTGRES_IMAGE:-postgres:17-bookworm}
    pull_policy: if_not_present
    user: postgres
    restart: unless-stopped
    tmpfs: ["/tmp:size=64m,mode=1777,noexec,nosuid,nodev", "/var/run/postgresql:size=1m,mode=1777"]
    # The image refuses an empty password. A required variable would stop the other services too.
    environment: {POSTGRES_USER: quorate, POSTGRES_PASSWORD: "${QUORATE_DB_PASSWORD:-}"}
    healthcheck: {test: [CMD, pg_isready, --host=127.0.0.1, --username=quorate], interval: 2s, retries: 30}
    networks: [database]
    volumes: ["postgres:/var/lib/postgresql/data"]

  transit:
    <<: *server
    profiles: [postgres]
    depends_on: {coordinator: {condition: service_healthy}, postgres: {condition: service_healthy}}
    command: [sh, -c, 'exec quorate-gateway transit --listen 0.0.0.0:8200 --allow-plaintext --token-file /data/token --key-manager transit.token=default --store "$$STORE" --kv-key store']
    environment:
      QUORATE_HOME: /operator/client
      QUORATE_STATE: /data
      QUORATE_STORE_KEY: store
      # Only these two containers are in the database's network.
      STORE: postgres://quorate@postgres/quorate?sslmode=disable
      PGPASSWORD: ${QUORATE_DB_PASSWORD:-}
    healthcheck: {disable: true}
    networks: [clients, database, published]
    ports: ["127.0.0.1:${QUORATE_TRANSIT_PORT:-8200}:8200"]
    volumes: ["transit:/data", "operator:/operator:ro"]

# `internal`: no way out, and none from one to another.
networks:
  node-1: {internal: true}
  node-2: {internal: true}
  node-3: {internal: true}
  node-4: {internal: true}
  node-5: {internal: true}
  clients: {internal: true}
  database: {internal: true}
  # Docker publishes no port of an internal network. Without masquerading, answers from beyond this
  # machine do not find their way back to a coordinator.
  published: {driver_opts: {com.docker.network.bridge.enable_ip_masquerade: "false"}}

volumes:
  node-1:
  node-1-kek:
  node-1-public:
  node-2:
  node-2-kek:
  node-2-public:
  node-3:
  node-3-kek:
  node-3-public:
  node-4:
  node-4-kek:
  node-4-public:
  node-5:
  node-5-kek:
  node-5-public:
  coordinator:
  coordinator-public:
  coordinator-2:
  coordinator-2-public:
  operator:
  roster:
  api:
  postgres:
  transit:
