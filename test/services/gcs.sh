#!/usr/bin/env bash
# An emulator of Google Cloud Storage: fake-gcs-server, with TLS. It keeps its data in memory, and checks no
# credentials.
source "$(dirname "$0")/lib.sh"
GCS_PORT=${GCS_PORT:-9011}
version=v1.56.1
url=https://127.0.0.1:$GCS_PORT

is_ready() { http --cacert "$dir/cert.pem" "$url/storage/v1/b/test"; }
prepare_bucket() {
  is_ready || http --cacert "$dir/cert.pem" -H 'content-type: application/json' -d '{"name": "test"}' "$url/storage/v1/b"
}

# Without optimizations and debug information, the build takes less time.
cmd_install() {
  install_once "$version" env GOBIN="$lib" CGO_ENABLED=0 \
    go install -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' "github.com/fsouza/fake-gcs-server@$version"
}
cmd_start() {
  if ! is_running; then
    cmd_install
    require_free_ports "$GCS_PORT"
    create_certificate
    spawn "$lib/fake-gcs-server" -backend memory -scheme https -host 127.0.0.1 -port "$GCS_PORT" -log-level error \
      -cert-location "$dir/cert.pem" -private-key-location "$dir/key.pem"
  fi
  wait_for 60 prepare_bucket
  say "ready at $url, bucket test, certificate $dir/cert.pem"
}
main "$@"
