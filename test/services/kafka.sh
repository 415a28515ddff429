#!/usr/bin/env bash
# Apache Kafka in the background. KAFKA_BROKERS (1 or 3) brokers listen on consecutive ports from KAFKA_PORT.
# KAFKA_SET="key=value key=value" sets broker configs.
source "$(dirname "$0")/lib.sh"
KAFKA_PORT=${KAFKA_PORT:-19092}
url=127.0.0.1:$KAFKA_PORT

is_ready() { is_running && grep -q READY "$log"; }
cmd_install() { "$here/kafka-foreground" --install 9>&-; }
cmd_start() {
  local args=(--port "$KAFKA_PORT" --dir "$dir/data" --brokers "${KAFKA_BROKERS:-1}") config
  for config in ${KAFKA_SET:-}; do args+=(--set "$config"); done
  if ! is_running; then
    cmd_install
    require_free_ports "$KAFKA_PORT"
    spawn "$here/kafka-foreground" "${args[@]}"
  fi
  wait_for 180 is_ready
  say "ready at $url"
}
main "$@"
