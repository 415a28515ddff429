#!/usr/bin/env bash
# HDFS with WebHDFS: Hadoop's MiniDFSCluster in one JVM. It checks permissions. The superuser is hdfs, and
# /topics and /archive belong to the user who runs this script. HDFS_MODE is one of:
#
#   plain     one NameNode
#   ha        the nameservice "shop" with two NameNodes. `failover` swaps their roles, and `stop-active` stops
#             the active one and promotes the other.
#   kerberos  one NameNode at https://localhost, and a KDC. The directories belong to the principal moldau.
#             A client needs moldau.keytab, krb5.conf and cert.pem from $dir.
source "$(dirname "$0")/lib.sh"
HDFS_MODE=${HDFS_MODE:-plain}
ports=("${HDFS_HTTP_PORT:-9870}" "${HDFS_RPC_PORT:-9820}")
url=http://127.0.0.1:${ports[0]}/webhdfs/v1/
case $HDFS_MODE in
  plain) ;;
  ha) ports+=("${HDFS_SECOND_HTTP_PORT:-9872}" "${HDFS_SECOND_RPC_PORT:-9822}") ;;
  kerberos) url=https://localhost:${ports[0]}/webhdfs/v1/ ;;
  *) die "HDFS_MODE must be plain, ha or kerberos" ;;
esac

is_ready() { is_running && grep -q '^HDFS is ready' "$log"; }
control() { curl -fsS -X POST "http://127.0.0.1:$(cat "$dir/control-port")/$1"; }
cmd_install() { install_once "$(hash_sources)" build_java; }
cmd_start() {
  if ! is_running; then
    cmd_install
    require_free_ports "${ports[@]}"
    mkdir -p "$dir/data"
    if [ "$HDFS_MODE" = kerberos ]; then
      rm -rf "$dir"/*.keytab "$dir/data/kdc"
      create_certificate DNS:localhost
      openssl pkcs12 -export -in "$dir/cert.pem" -inkey "$dir/key.pem" -passout pass:secret -out "$dir/keystore.p12"
    fi
    # The log of an earlier run says that HDFS is ready.
    : >"$log"
    HADOOP_USER_NAME=hdfs spawn java -Xmx512m --add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED \
      -cp "$lib:$lib/*:$dir/data" HdfsMain "$dir" "$HDFS_MODE" "${HDFS_DATANODES:-1}" "$(id -un)" "${ports[@]}"
  fi
  wait_for 300 is_ready
  say "ready at $url"
}
cmd_failover() { control failover; }
cmd_stop-active() { control stop-active; }
main "$@"
