#!/usr/bin/env bash
# Microsoft's emulator of Azure Blob Storage, with TLS. It keeps its data in memory. It accepts the account
# key below, a SAS of that key, and any unexpired access token with the right claims.
source "$(dirname "$0")/lib.sh"
AZURITE_PORT=${AZURITE_PORT:-9010}
account=moldau key=c2VjcmV0c2VjcmV0
url=https://127.0.0.1:$AZURITE_PORT/$account
node=$here/../../node_modules/.bin/node

# Any response will do, because this request has no credentials.
is_ready() { curl -sS -o /dev/null --max-time 5 --cacert "$dir/cert.pem" "$url"; }

download() { cp "$here"/azurite/package*.json "$lib" && npm ci --prefix "$lib" --ignore-scripts --no-audit --no-fund; }
cmd_install() { install_once "$(hash_sources)" download; }
cmd_start() {
  if ! is_running; then
    cmd_install
    require_free_ports "$AZURITE_PORT"
    create_certificate
    spawn AZURITE_ACCOUNTS="$account:$key" "$node" "$lib/node_modules/azurite/dist/src/blob/main.js" \
      --blobHost 127.0.0.1 --blobPort "$AZURITE_PORT" --cert "$dir/cert.pem" --key "$dir/key.pem" --oauth basic \
      --inMemoryPersistence --skipApiVersionCheck --disableTelemetry --silent
  fi
  wait_for 120 is_ready
  say "ready at $url, account key $key, certificate $dir/cert.pem"
}
main "$@"
