#!/usr/bin/env bash
# Prometheus and promtool from the distribution's package. The package is unpacked into $lib instead of
# being installed, so no system service is created.
#
#   install  only unpacks the programs
#   start    runs the server with PROMETHEUS_CONFIG. Without that variable, the server scrapes SCRAPE_TARGETS
#            (host:port,...) every second and evaluates the alert rules in deploy/prometheus.
source "$(dirname "$0")/lib.sh"
PROMETHEUS_PORT=${PROMETHEUS_PORT:-9090}
SCRAPE_TARGETS=${SCRAPE_TARGETS:-127.0.0.1:9080}
url=http://127.0.0.1:$PROMETHEUS_PORT

is_ready() { http "$url/-/ready"; }

# Some releases have promtool in a separate package.
unpack() (
  local packages=(prometheus) file
  mkdir "$lib/download" && cd "$lib/download" || exit
  apt-cache show prometheus >/dev/null 2>&1 || apt_get update || exit
  if apt-cache show promtool 2>/dev/null | grep -q .; then packages+=(promtool); fi
  apt_get download "${packages[@]}" || { apt_get update && apt_get download "${packages[@]}"; } || exit
  for file in *.deb; do dpkg -x "$file" . || exit; done
  mv usr/bin/prometheus usr/bin/promtool "$lib" && rm -rf "$lib/download"
)

cmd_install() { install_once any unpack; }
cmd_start() {
  local config=${PROMETHEUS_CONFIG:-$dir/prometheus.yml}
  if ! is_running; then
    cmd_install
    require_free_ports "$PROMETHEUS_PORT"
    [ -n "${PROMETHEUS_CONFIG:-}" ] || cat >"$config" <<YAML
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: ['$here/../../deploy/prometheus/alerts.yml']
scrape_configs: [{job_name: moldau, static_configs: [{targets: [$SCRAPE_TARGETS]}]}]
YAML
    spawn "$lib/prometheus" --config.file="$config" --storage.tsdb.path="$dir/data" \
      --web.listen-address="127.0.0.1:$PROMETHEUS_PORT"
  fi
  wait_for 60 is_ready
  say "ready at $url"
}
main "$@"
