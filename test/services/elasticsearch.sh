#!/usr/bin/env bash
# A single Elasticsearch node from Elastic's own test distribution, secured as version 8 installs itself: with
# HTTPS, a private CA and a password. The user is admin:only-for-tests, and the CA is $dir/ca.pem.
# The user "sink" has the same password, and the role "sink", which a test can define in
# $dir/config/roles.yml.
source "$(dirname "$0")/lib.sh"
ELASTICSEARCH_PORT=${ELASTICSEARCH_PORT:-9200}
ELASTICSEARCH_TRANSPORT_PORT=${ELASTICSEARCH_TRANSPORT_PORT:-9300}
version=8.19.21
password=only-for-tests
url=https://127.0.0.1:$ELASTICSEARCH_PORT
archive=$lib/elasticsearch-$version.zip
home=$dir/data/elasticsearch-$version

is_ready() {
  http --cacert "$dir/ca.pem" -u "admin:$password" "$url/_cluster/health?wait_for_status=yellow&timeout=4s"
}

cmd_install() {
  install_once "$version" maven dependency:copy -DoutputDirectory="$lib" \
    -Dartifact="org.elasticsearch.distribution.integ-test-zip:elasticsearch:$version:zip"
}

unpack() {
  rm -rf "$dir/data"
  python3 -m zipfile -e "$archive" "$dir/data"
  chmod -R +x "$home/bin"
  local key=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 365)
  quietly "create a CA" openssl req -x509 "${key[@]}" -subj '/CN=Elasticsearch test CA' \
    -keyout "$dir/ca.key" -out "$dir/ca.pem"
  quietly "create a certificate" openssl req -x509 "${key[@]}" -subj /CN=localhost \
    -CA "$dir/ca.pem" -CAkey "$dir/ca.key" -keyout "$home/config/http.key" -out "$home/config/http.pem" \
    -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -addext basicConstraints=CA:false
  printf '%s\n' superuser:admin sink:sink >"$home/config/users_roles"
  ln -sfn "$home/config" "$dir/config"
  # This is the format of `elasticsearch-users`, which would need another JVM.
  python3 - "$password" >"$home/config/users" <<'PYTHON'
import base64, hashlib, os, sys
salt = os.urandom(32)
key = hashlib.pbkdf2_hmac("sha512", sys.argv[1].encode(), salt, 10000, 32)
for user in ("admin", "sink"):
    print(user + ":{PBKDF2}10000$" + "$".join(base64.b64encode(part).decode() for part in (salt, key)))
PYTHON
}

cmd_start() {
  if ! is_running; then
    cmd_install
    require_free_ports "$ELASTICSEARCH_PORT" "$ELASTICSEARCH_TRANSPORT_PORT"
    [ -s "$home/config/users" ] || unpack
    cat >"$home/config/elasticsearch.yml" <<YAML
discovery.type: single-node
network.host: 127.0.0.1
http.port: $ELASTICSEARCH_PORT
transport.port: $ELASTICSEARCH_TRANSPORT_PORT
cluster.routing.allocation.disk.threshold_enabled: false
resource.reload.interval.high: 500ms
xpack.security.enabled: true
xpack.security.http.ssl: { enabled: true, key: http.key, certificate: http.pem }
YAML
    # Elasticsearch refuses to run as root.
    local as_user=()
    if [ "$(id -u)" = 0 ]; then
      chown -R 65534 "$home"
      as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
    fi
    cd "$home"
    # It has its own flags for garbage collection, which JDK_JAVA_OPTIONS could contradict.
    spawn "${as_user[@]}" env -u JDK_JAVA_OPTIONS LC_ALL=C.UTF-8 \
      ES_JAVA_HOME="$(dirname "$(dirname "$(readlink -f "$(command -v java)")")")" \
      ES_JAVA_OPTS="-Xms512m -Xmx512m -XX:TieredStopAtLevel=1 -XX:-AlwaysPreTouch" bin/elasticsearch
  fi
  wait_for 400 is_ready
  say "ready at $url"
}
stop_seconds=60
main "$@"
