#!/bin/sh
# Passes the container's arguments to moldau. Kafka's images have no entrypoint, so compose files also start
# shells and Kafka's scripts this way. Every branch uses exec, so that the program is PID 1 and gets signals.
[ $# -gt 0 ] || set -- serve
case $1 in
  */* | sh | bash | sleep | tail | env | moldau) exec "$@" ;;
  kafka-tool) exec /opt/moldau/bin/moldau "$@" ;;
  kafka-* | cub | ub) exec /opt/moldau/bin/moldau kafka-tool "$@" ;;
  *) exec /opt/moldau/bin/moldau "$@" ;;
esac
