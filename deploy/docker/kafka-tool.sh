#!/bin/sh
# The image links the names of Kafka's scripts, such as kafka-topics.sh, to this file.
exec /opt/moldau/bin/moldau kafka-tool "${0##*/}" "$@"
