# A template of /etc/patroni/config.yml. See docs/operations/three-machines.md.

scope: moldau
name: ${HOST}

log:
  # At INFO, Patroni logs a line every second.
  level: WARNING

restapi:
  listen: 0.0.0.0:8008
  connect_address: ${HOST}:8008
  certfile: /etc/moldau-cluster/cluster.pem
  keyfile: /etc/moldau-cluster/postgres.key
  cafile: /etc/moldau-cluster/cluster.pem
  verify_client: required

# Do not use `etcd3` with Patroni 3.0.2. A primary that returns from a network partition can then overwrite
# the leader key of its successor, which loses acknowledged commits. With `etcd`, each update compares first.
etcd:
  host: localhost:2379
  # Patroni then uses only this member, and never waits for one on a failed machine.
  use_proxies: true
  protocol: https
  cacert: /etc/moldau-cluster/cluster.pem
  cert: /etc/moldau-cluster/cluster.pem
  key: /etc/moldau-cluster/postgres.key

bootstrap:
  initdb: [data-checksums, encoding: UTF8, locale: C.UTF-8]
  post_bootstrap: psql --no-psqlrc --set ON_ERROR_STOP=1 --file /etc/patroni/moldau.sql
  # Patroni copies this section to etcd once. Later, change it with `patronictl edit-config`.
  dcs:
    # Every commit waits for a standby, even if none is running. Only that standby can be promoted.
    synchronous_mode: true
    synchronous_mode_strict: true
    # In seconds. A standby is promoted when the primary has been silent for `ttl`, which must be at least
    # loop_wait + 2 * retry_timeout.
    ttl: 12
    loop_wait: 1
    retry_timeout: 5
    check_timeline: true
    postgresql:
      # A former primary rejoins as a standby by itself.
      use_pg_rewind: true
      remove_data_directory_on_rewind_failure: true
      # Patroni drops the slot of a failed machine after `ttl`, so `wal_keep_size` keeps its WAL instead.
      use_slots: false
      parameters:
        wal_keep_size: 4GB
        # After a promotion, commits wait until the remaining standby has connected.
        wal_retrieve_retry_interval: 500ms
        # Commits wait this long for a silent standby, before Patroni chooses the other one.
        wal_sender_timeout: 2s
        # These end the sessions of a silent machine after 6 s, which frees their locks and connections.
        tcp_keepalives_idle: 3
        tcp_keepalives_interval: 1
        tcp_keepalives_count: 3
        tcp_user_timeout: 6000

postgresql:
  listen: 0.0.0.0:5432
  connect_address: ${HOST}:5432
  bin_dir: /usr/lib/postgresql/15/bin
  data_dir: /var/lib/postgresql/moldau
  pgpass: /var/lib/postgresql/moldau.pgpass
  # A new standby does not wait minutes for a checkpoint.
  basebackup: { checkpoint: fast }
  use_unix_socket: true
  use_unix_socket_repl: true
  authentication:
    superuser:
      username: postgres
    replication:
      username: replicator
      password: '${REPLICATION_PASSWORD}'
      sslmode: verify-full
      sslrootcert: /etc/moldau-cluster/cluster.pem
    rewind:
      username: rewinder
      password: '${REPLICATION_PASSWORD}'
      sslmode: verify-full
      sslrootcert: /etc/moldau-cluster/cluster.pem
  parameters:
    unix_socket_directories: /run/postgresql
    ssl: on
    ssl_cert_file: /etc/moldau-cluster/cluster.pem
    ssl_key_file: /etc/moldau-cluster/postgres.key
  # The superuser cannot connect over the network.
  pg_hba:
    - local all postgres peer
    - local replication replicator scram-sha-256
    - hostssl replication replicator all scram-sha-256
    - hostssl postgres rewinder all scram-sha-256
    - hostssl moldau moldau all scram-sha-256
