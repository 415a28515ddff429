#!/usr/bin/env bash
# HDFS with WebHDFS: Hadoop's MiniDFSCluster in one JVM.
source "$(dirname "$0")/lib.sh"
HDFS_HTTP_PORT=${HDFS_HTTP_PORT:-9870}
HDFS_RPC_PORT=${HDFS_RPC_PORT:-9820}
url=http://127.0.0.1:$HDFS_HTTP_PORT/webhdfs/v1/

is_ready() { http "$url?op=LISTSTATUS"; }
cmd_install() { install_java; }
cmd_start() {
  if ! is_running; then
    cmd_install
    require_free_ports "$HDFS_HTTP_PORT" "$HDFS_RPC_PORT"
    spawn java -Xmx512m -cp "$dir/lib:$dir/lib/*" HdfsMain \
      "$dir/data" "${HDFS_DATANODES:-1}" "$HDFS_RPC_PORT" "$HDFS_HTTP_PORT"
  fi
  wait_for 300 grep -q '^HDFS is ready' "$log"
  wait_for 60 is_ready
  say "ready at $url"
}
main "$@"
