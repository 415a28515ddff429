# Three brokers with PostgreSQL, Prometheus and Grafana, for evaluation on one machine. The password is
# public, and PostgreSQL has no standby. See docs/operations/containers.md.
#
#   docker compose -f deploy/compose/cluster.yml build
#   docker compose -f deploy/compose/cluster.yml up --wait
#
# Clients on this machine connect to localhost:9092, and other containers to broker-1:19092. Grafana is at
# http://localhost:3000, and Prometheus at http://localhost:9090. Every broker serves the schema registry, at
# http://localhost:8081 to 8083, and for other containers at http://broker-N:8081. Every broker also serves
# the collectors, at http://localhost:9070 to 9072.
#
# Each container runs one process, because the three share a machine. With one container per machine, set
# MOLDAU_PROCESSES (see docs/operations/cluster.md).
name: moldau-cluster

# This PostgreSQL has no TLS, and only the containers of this file can reach it.
x-broker-environment: &broker-environment
  MOLDAU_CLUSTER: postgres://moldau@postgres:5432/moldau?sslmode=disable
  PGPASSWORD: ${POSTGRES_PASSWORD:-moldau-secret}
  KAFKA_LISTENERS: HOST://:9092,INTERNAL://:19092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  # Serves the console at http://localhost:9080 without a login.
  MOLDAU_CONSOLE_ALLOW: anonymous
  # Runs connectors without a login. A task can move to any broker, so all share one volume for its files.
  MOLDAU_CONNECT: 'on'
  MOLDAU_CONNECT_DIR: /var/lib/kafka/connect
  MOLDAU_SCHEMA_REGISTRY: 0.0.0.0:8081
  # For an optional bucket. The values come from your environment.
  MOLDAU_BUCKET:
  AWS_ACCESS_KEY_ID:
  AWS_SECRET_ACCESS_KEY:
  AWS_REGION:
  AWS_ENDPOINT_URL:
  AZURE_STORAGE_CONNECTION_STRING:
  AZURE_STORAGE_ACCOUNT:
  AZURE_STORAGE_KEY:
  AZURE_STORAGE_SAS_TOKEN:

x-broker: &broker
  image: ${MOLDAU_IMAGE:-moldau}
  # No image is published, so the name must never be looked up in a registry.
  pull_policy: never
  # A broker retries PostgreSQL for a minute at startup.
  depends_on: [postgres]
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges:true]
  restart: unless-stopped
  stop_grace_period: 25s

services:
  broker-1:
    <<: *broker
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,INTERNAL://broker-1:19092
    ports:
      - 127.0.0.1:9092:9092
      - '[::1]:9092:9092' # Remove this line on a machine without IPv6.
      - 127.0.0.1:9080:9080
      - 127.0.0.1:8081:8081
      - 127.0.0.1:9070:9070
    volumes:
      - broker-1:/var/lib/kafka/data
      - connect:/var/lib/kafka/connect

  broker-2:
    <<: *broker
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9093,INTERNAL://broker-2:19092
    ports:
      - 127.0.0.1:9093:9092
      - '[::1]:9093:9092' # Remove this line on a machine without IPv6.
      - 127.0.0.1:9081:9080
      - 127.0.0.1:8082:8081
      - 127.0.0.1:9071:9070
    volumes:
      - broker-2:/var/lib/kafka/data
      - connect:/var/lib/kafka/connect

  broker-3:
    <<: *broker
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9094,INTERNAL://broker-3:19092
    ports:
      - 127.0.0.1:9094:9092
      - '[::1]:9094:9092' # Remove this line on a machine without IPv6.
      - 127.0.0.1:9082:9080
      - 127.0.0.1:8083:8081
      - 127.0.0.1:9072:9070
    volumes:
      - broker-3:/var/lib/kafka/data
      - connect:/var/lib/kafka/connect

  # Applies the moldau.yaml of the current directory: docker compose -f .../cluster.yml run --rm apply
  apply:
    profiles: [apply]
    image: ${MOLDAU_IMAGE:-moldau}
    pull_policy: never
    entrypoint: [moldau, apply, --no-env-dir]
    command: [--wait=2m]
    depends_on: [broker-1, broker-2, broker-3]
    environment:
      MOLDAU_BROKERS: broker-1:19092
    working_dir: /project
    volumes:
      - ${PWD:-.}:/project:ro
    healthcheck: { disable: true }
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]

  postgres:
    image: postgres:17
    environment:
      POSTGRES_USER: moldau
      POSTGRES_DB: moldau
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:-moldau-secret}
    volumes:
      - postgres:/var/lib/postgresql/data
    restart: unless-stopped

  prometheus:
    image: prom/prometheus:v3.5.0
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    restart: unless-stopped

  grafana:
    image: grafana/grafana:12.2.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/moldau.json
    ports:
      - 127.0.0.1:3000:3000
    volumes:
      - ./grafana/datasources.yml:/etc/grafana/provisioning/datasources/moldau.yml:ro
      - ./grafana/dashboards.yml:/etc/grafana/provisioning/dashboards/moldau.yml:ro
      - ../grafana/moldau.json:/etc/grafana/dashboards/moldau.json:ro
    restart: unless-stopped

volumes:
  broker-1:
  broker-2:
  broker-3:
  connect:
  postgres:
  prometheus:
