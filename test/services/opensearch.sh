#!/usr/bin/env bash
# A single OpenSearch node, built from the published jars.
source "$(dirname "$0")/lib.sh"
OPENSEARCH_PORT=${OPENSEARCH_PORT:-9200}
OPENSEARCH_TRANSPORT_PORT=${OPENSEARCH_TRANSPORT_PORT:-9300}
url=http://127.0.0.1:$OPENSEARCH_PORT

is_ready() { http "$url/_cluster/health?wait_for_status=yellow&timeout=4s"; }
cmd_install() { install_once "$(hash_sources)" build_java; }
cmd_start() {
  if ! is_running; then
    cmd_install
    require_free_ports "$OPENSEARCH_PORT" "$OPENSEARCH_TRANSPORT_PORT"
    spawn java -Xms512m -Xmx512m -Dorg.apache.logging.log4j.level=INFO -cp "$lib:$lib/*" \
      OpenSearchMain "$dir" "$OPENSEARCH_PORT" "$OPENSEARCH_TRANSPORT_PORT"
  fi
  wait_for 180 is_ready
  say "ready at $url"
}
main "$@"
