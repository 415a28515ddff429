#!/usr/bin/env bash
# PostgreSQL with fsync and synchronous_commit enabled, and trust authentication on loopback.
#
#   install        installs Debian's package, unless the machine has it
#   start          starts the primary on PG_PORT
#   start-replica  starts a synchronous standby on PG_REPLICA_PORT; commits then wait for it
#   stop-replica   stops the standby; commits no longer wait
#   kill-primary   kills the primary with SIGKILL
#   promote        promotes the standby; run `clean` before using the old primary again
#   stop, clean    apply to both servers
source "$(dirname "$0")/lib.sh"
PG_PORT=${PG_PORT:-5442}
PG_REPLICA_PORT=${PG_REPLICA_PORT:-5443}
primary=$dir/primary
replica=$dir/replica

find_bin() { bin=$(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | sort -V | tail -1); [ -x "$bin/initdb" ]; }
cmd_install() {
  if find_bin; then return; fi
  assert_may_install
  [ "$EUID" -eq 0 ] || die "PostgreSQL is not installed; run: sudo apt-get install postgresql"
  # Prevent the Debian package from creating a cluster on port 5432.
  mkdir -p /etc/postgresql-common
  echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
  say "installing"
  apt_get update -qq || true
  quietly "install" apt_get install -y -o DPkg::Lock::Timeout=3600 --no-install-recommends -o Dpkg::Options::=--force-confold postgresql
  find_bin || die "initdb was not found under /usr/lib/postgresql after the installation"
}
# PostgreSQL does not run as root. The postgres user may be unable to read the working directory.
pg() (
  cd /
  if [ "$EUID" -eq 0 ]; then exec runuser -u postgres -- "$@" 9>&-; else exec "$@" 9>&-; fi
)
sql() { local port=$1; shift; pg "$bin/psql" -X -h 127.0.0.1 -p "$port" -U postgres -d postgres -Atqc "$*"; }
running() { find_bin && [ -e "$1/postmaster.pid" ] && [ -n "$(start_time "$(head -1 "$1/postmaster.pid")")" ]; }
up() { # DATA PORT
  if running "$1"; then return; fi
  require_free_ports "$2"
  # After SIGKILL, PostgreSQL mistakes the zombie for a running server. Store a PID that cannot exist.
  if [ -e "$1/postmaster.pid" ]; then pg sed -i '1s/.*/99999999/' "$1/postmaster.pid"; fi
  pg "$bin/pg_ctl" -D "$1" -w -t 60 -l "$1.log" -o "-p $2 -h ${SERVICES_BIND:-127.0.0.1}" start >/dev/null || { tail -20 "$1.log" >&2; die "did not start ($1.log)"; }
}
down() { if running "$1"; then pg "$bin/pg_ctl" -D "$1" -w -t 60 -m fast stop >/dev/null; fi; }
promoted() { running "$replica" && [ "$(sql "$PG_REPLICA_PORT" 'select pg_is_in_recovery()')" = f ]; }

# A copy takes a sixth of the time of initdb. All primaries therefore have the same system identifier.
create_primary() {
  local flags=(-U postgres -A trust -E UTF8 --locale=C.UTF-8 --data-checksums --no-sync) template partial
  template=$here/../../.cache/interop/initdb-$(echo "$bin ${flags[*]}" | sha256sum | head -c 12).tar
  if [ -e "$template" ]; then pg tar -x -C "$dir" <"$template"; return; fi
  pg "$bin/initdb" -D "$primary" "${flags[@]}" >"$dir/initdb.log" 2>&1 || { tail "$dir/initdb.log" >&2; die "initdb failed"; }
  mkdir -p "${template%/*}"
  partial=$(mktemp "$template.XXXXXX")
  tar -c -C "$dir" primary >"$partial"
  mv "$partial" "$template"
}

cmd_start() {
  cmd_install
  if [ "$EUID" -eq 0 ]; then chown postgres "$dir"; fi
  if [ ! -s "$primary/PG_VERSION" ]; then
    rm -rf "$primary"
    create_primary
    cat >>"$primary/postgresql.conf" <<CONF
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
max_connections = 200
shared_buffers = 256MB
fsync = on
synchronous_commit = on
full_page_writes = on
wal_level = replica
hot_standby = on
wal_keep_size = 256MB
CONF
  fi
  up "$primary" "$PG_PORT"
  say "primary ready at postgres://postgres@127.0.0.1:$PG_PORT/postgres ($(sql "$PG_PORT" 'show server_version'))"
}
cmd_start-replica() {
  if ! running "$primary"; then die "the primary is not running"; fi
  if promoted; then die "the standby was promoted; run clean and start again"; fi
  if [ ! -s "$replica/PG_VERSION" ]; then
    rm -rf "$replica"
    pg "$bin/pg_basebackup" -h 127.0.0.1 -p "$PG_PORT" -U postgres -D "$replica" -X stream -c fast --no-sync -R \
      -d "application_name=standby1" || die "pg_basebackup failed"
    # After promotion, this server has no standby to wait for.
    echo "synchronous_standby_names = ''" >>"$replica/postgresql.auto.conf"
  fi
  up "$replica" "$PG_REPLICA_PORT"
  sql "$PG_PORT" "alter system set synchronous_standby_names = 'FIRST 1 (standby1)'"
  sql "$PG_PORT" "select pg_reload_conf()" >/dev/null
  for i in $(seq 100); do
    if [ "$(sql "$PG_PORT" "select sync_state from pg_stat_replication where application_name = 'standby1'")" = sync ]; then
      say "synchronous standby ready at postgres://postgres@127.0.0.1:$PG_REPLICA_PORT/postgres"; return
    fi
    sleep 0.1
  done
  die "the standby never became synchronous ($replica.log)"
}
cmd_stop-replica() {
  if running "$primary"; then
    sql "$PG_PORT" "alter system reset synchronous_standby_names"; sql "$PG_PORT" "select pg_reload_conf()" >/dev/null
  fi
  down "$replica"; say "standby stopped"
}
cmd_kill-primary() {
  if ! running "$primary"; then die "the primary is not running"; fi
  kill -9 "$(head -1 "$primary/postmaster.pid")"
  while running "$primary"; do sleep 0.05; done
  say "primary killed"
}
cmd_promote() {
  if ! running "$replica"; then die "the standby is not running"; fi
  pg "$bin/pg_ctl" -D "$replica" -w -t 60 promote >/dev/null || die "promote failed ($replica.log)"
  say "promoted: port $PG_REPLICA_PORT accepts writes; do not restart the old primary"
}
cmd_stop() { down "$replica"; down "$primary"; say "stopped"; }
cmd_clean() { cmd_stop; rm -rf "$primary" "$replica"; say "data deleted"; }
cmd_status() {
  local rc=0
  if running "$primary"; then say "primary is running on port $PG_PORT"; else say "primary is not running"; rc=1; fi
  if promoted; then say "standby was promoted and is running on port $PG_REPLICA_PORT"; rc=0
  elif running "$replica"; then say "standby is running on port $PG_REPLICA_PORT"; fi
  return $rc
}
main "$@"
