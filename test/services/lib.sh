# Functions shared by the service scripts. Sets `name`, `here`, `dir`, `log` and `pidfile`, and `lib`,
# the directory of the installation, which all values of SERVICES_DIR share.
set -euo pipefail
name=$(basename "$0" .sh)
here=$(cd "$(dirname "$0")" && pwd)
base=${SERVICES_DIR:-/tmp/services}
dir=$base/$name log=$base/$name/log pidfile=$base/$name/pid
lib=${here%/test/services}/.cache/interop/services/$name

say() { echo "$name: $*"; }
die() { echo "$name: $*" >&2; exit 1; }

# Any user can create the default directory, and could put programs or a PID file into it.
lock_directory() {
  mkdir -p "$base"
  [[ ${SERVICES_DIR:-} || ( -O $base && ! -L $base ) ]] || die "$base is not your directory; set SERVICES_DIR"
  mkdir -p "$dir"
  # Only one command per service runs at a time. Child processes must close fd 9, or they would hold the lock.
  exec 9>"$dir/lock"
  flock -w 3600 9 || die "timed out waiting for another $name.sh"
}

# quietly WHAT COMMAND...: runs the command, and prints its output only if it fails.
quietly() {
  local what=$1 output; shift
  output=$("$@" 2>&1 8>&- 9>&-) && return
  tail -20 <<<"$output" >&2
  die "could not $what"
}

# The counterpart of assertMayInstall in test/harness/missing-tool.ts.
assert_may_install() {
  [ "${MOLDAU_INSTALLED:-}" != true ] ||
    die "\"$name\" is not installed, or is out of date. Add it to the step's \`installs\` in test/suites.ts."
}

# install_once VERSION COMMAND...: runs the command to fill an empty $lib, unless $lib has that version.
# `set -e` does not apply to the command.
install_once() {
  local version=$1; shift
  has_version() { [ "$version" = "$(cat "$lib/installed" 2>/dev/null)" ]; }
  if has_version; then return; fi
  assert_may_install
  mkdir -p "${lib%/*}"
  exec 8>"$lib.lock"
  flock 8
  if ! has_version; then
    say "installing"
    rm -rf "$lib"
    mkdir "$lib"
    quietly "install" "$@"
    echo "$version" >"$lib/installed"
  fi
  exec 8>&-
}

# Prints a version for install_once that changes with the files in test/services/$name.
hash_sources() { cat "$here/$name"/* | sha256sum; }

# See MAVEN_FLAGS in test/harness/install-cache.ts.
maven() {
  MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}" mvn -q -B -Daether.connector.resumeDownloads=false "$@"
}

# apt-get fails while another one updates the package lists, so all tests take this lock.
apt_get() { DEBIAN_FRONTEND=noninteractive flock /var/lib/apt apt-get "$@"; }

# Puts the dependencies of $name/pom.xml and the compiled $name/*.java into $lib.
build_java() {
  maven -f "$here/$name/pom.xml" dependency:copy-dependencies -DoutputDirectory="$lib" &&
    javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$lib/*" -d "$lib" "$here/$name"/*.java
}

# Writes a self-signed certificate for 127.0.0.1 to $dir/cert.pem, and its key to $dir/key.pem. An argument
# such as DNS:localhost adds a name.
create_certificate() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 365 -subj "/CN=$name" \
    -addext "subjectAltName=IP:127.0.0.1${1:+,$1}" -keyout "$dir/key.pem" -out "$dir/cert.pem" 2>"$log" ||
    die "could not create a certificate; see $log"
}

require_free_ports() {
  local port
  for port; do
    if (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then die "port $port is already in use"; fi
  done
}

# Prints the start time of a process in clock ticks, or nothing if it has exited. Unlike `kill -0`, this
# treats a zombie as exited. Some containers never reap zombies.
start_time() { sed -n 's/.*) //; /^[ZX]/!p' "/proc/$1/stat" 2>/dev/null | cut -d' ' -f20; }

# Prints the PID of the service, or fails if it is not running. The start time guards against PID reuse.
service_pid() {
  local pid started
  { read -r pid started <"$pidfile"; } 2>/dev/null || return 1
  [ -n "$pid" ] && [ "$(start_time "$pid")" = "$started" ] && echo "$pid"
}
is_running() { service_pid >/dev/null; }

# spawn COMMAND...: runs the service detached, with its output in $log. It may outlive the caller's TMPDIR.
spawn() {
  setsid env -u TMPDIR "$@" >"$log" 2>&1 </dev/null 9>&- &
  echo "$! $(start_time $!)" >"$pidfile"
}

# wait_for SECONDS COMMAND...: polls until COMMAND succeeds. Fails immediately if the service exits.
wait_for() {
  local deadline=$((SECONDS + $1)); shift
  until "$@" >/dev/null 2>&1; do
    if ! is_running; then tail -20 "$log" >&2; die "exited during startup; see $log"; fi
    if [ $SECONDS -ge $deadline ]; then tail -20 "$log" >&2; die "startup timed out; see $log"; fi
    sleep 0.2
  done
}

http() { curl -fsS -o /dev/null --max-time 5 "$@"; }

# Default commands, which a script may override. It defines cmd_install, cmd_start, `is_ready` and `url`.

# Sends SIGTERM, then SIGKILL after `stop_seconds`.
cmd_stop() {
  local pid i
  if pid=$(service_pid); then
    kill "$pid"
    for i in $(seq $((${stop_seconds:-10} * 10))); do is_running || break; sleep 0.1; done
    if is_running; then kill -9 "$pid"; sleep 0.3; fi
    say "stopped"
  else say "not running"; fi
  rm -f "$pidfile"
}
cmd_clean() { cmd_stop; rm -rf "$dir/data"; }
cmd_status() { if is_ready 2>/dev/null; then say "ready at $url"; else say "not ready"; return 1; fi; }

# main COMMAND: calls the function cmd_COMMAND.
main() {
  if ! declare -F "cmd_${1:-}" >/dev/null; then
    echo "usage: $name.sh $(declare -F | sed -n 's/^declare -f cmd_//p' | paste -sd'|')" >&2
    exit 2
  fi
  [ "$1" = install ] || lock_directory
  "cmd_$1"
}
