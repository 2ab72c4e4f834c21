#!/usr/bin/env bash
# Starts and stops a server, and shows its status, with the commands, variables and texts of
# ZooKeeper's zkServer.sh. Do not copy this script without the others in its directory, because it
# needs them.

ZOOBINDIR="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
if [ -e "$ZOOBINDIR/../libexec/zkEnv.sh" ]; then
  . "$ZOOBINDIR/../libexec/zkEnv.sh"
else
  . "$ZOOBINDIR/zkEnv.sh"
fi

usage() {
  echo "Usage: $0 [--config <conf-dir>] {start|start-foreground|stop|version|restart|status|print-cmd} [file]" >&2
}

VERB="$1"
case "$VERB" in
  start | start-foreground | stop | restart | status | print-cmd) ;;
  version)
    "$GREVY" --version
    exit $?
    ;;
  *)
    usage
    exit 1
    ;;
esac

# A name without a slash is a file in the configuration directory.
if [ -n "$2" ]; then
  case "$2" in
    */*) ZOOCFG="$2" ;;
    *) ZOOCFG="$ZOOCFGDIR/$2" ;;
  esac
fi
echo "Using config: $ZOOCFG" >&2
if [ ! -r "$ZOOCFG" ]; then
  echo "Error: $ZOOCFG cannot be read." >&2
fi

ZOO_DATADIR="$(cfg_dir dataDir "$ZOOCFG")"
ZOO_DATALOGDIR="$(cfg_dir dataLogDir "$ZOOCFG")"

# Takes -D settings from the variables that every JVM reads. Other options there are only for JVMs.
SERVER_ARGS=()
for word in $JAVA_TOOL_OPTIONS $JDK_JAVA_OPTIONS; do
  word="${word//[\"\']/}"
  case "$word" in
    -D*) SERVER_ARGS+=("$word") ;;
  esac
done
# Splits the variables into words, as ZooKeeper's script does.
# shellcheck disable=SC2206
SERVER_ARGS+=($SERVER_JVMFLAGS $JVMFLAGS)

if [ -n "$ZOO_DATADIR_AUTOCREATE_DISABLE" ]; then
  if [ ! -d "$ZOO_DATADIR/version-2" ]; then
    echo "ZooKeeper data directory is missing at $ZOO_DATADIR fix the path or run initialize"
    exit 1
  fi
  if [ -n "$ZOO_DATALOGDIR" ] && [ ! -d "$ZOO_DATALOGDIR/version-2" ]; then
    echo "ZooKeeper txnlog directory is missing at $ZOO_DATALOGDIR fix the path or run initialize"
    exit 1
  fi
  SERVER_ARGS+=("-Dzookeeper.datadir.autocreate=false")
fi

if [ -z "$ZOOPIDFILE" ]; then
  ZOOPIDFILE="$ZOO_DATADIR/zookeeper_server.pid"
  if [ -z "$ZOO_DATADIR" ]; then
    ZOOPIDFILE="$ZOOBINDIR/../zookeeper_server.pid"
  fi
fi
_ZOO_DAEMON_OUT="$ZOO_LOG_DIR/zookeeper-${USER:-$(id -un)}-server-${HOSTNAME:-$(uname -n)}.out"

# Prints the process id in the pid file, if there is a valid one.
pid_in_file() {
  local pid
  # Before the first start, there is no such file, which is no error.
  [ -f "$ZOOPIDFILE" ] || return 1
  pid="$(tr -d '[:space:]' < "$ZOOPIDFILE")"
  case "$pid" in
    '' | *[!0-9]* | 0 | 1) return 1 ;;
  esac
  echo "$pid"
}

# Succeeds if a process runs. Zombie processes, which remain in containers without an init, do not
# count.
running() {
  { [ -d "/proc/$1" ] || kill -0 "$1" 2>/dev/null; } \
    && ! grep -q '^State:[[:space:]]*Z' "/proc/$1/status" 2>/dev/null
}

# Prints a variable with the full path of the pid file. The server gets it in its environment, so
# that this script recognises the process.
server_mark() {
  local directory
  directory="$(cd "$(dirname "$ZOOPIDFILE")" 2>/dev/null && pwd -P)"
  echo "GREVY_PID_FILE=$directory/$(basename "$ZOOPIDFILE")"
}

# Succeeds if an argument of a server process belongs to this server: its configuration, its data
# directory, or another configuration with that directory, such as a former Java server's.
names_this_server() {
  local directory
  [ "$1" -ef "$ZOOCFG" ] && return 0
  [ -n "$ZOO_DATADIR" ] || return 1
  if [ -f "$1" ]; then
    # Skips large files, which are programs or libraries.
    [ "$(wc -c < "$1")" -lt 1000000 ] || return 1
    directory="$(cfg_dir dataDir "$1")"
    [ -n "$directory" ] && [ "$directory" -ef "$ZOO_DATADIR" ]
  else
    [ "$1" -ef "$ZOO_DATADIR" ]
  fi
}

# Succeeds if a process is the server of this configuration. After a reboot, or in a new container
# with an old volume, the process id in the file may belong to another program.
is_this_server() {
  local argument is_server="" is_this=""
  running "$1" || return 1
  if [ ! -r "/proc/$1/cmdline" ]; then
    # Systems without /proc: searches the output of ps.
    case "$(ps -p "$1" -o args= 2>/dev/null)" in
      *" server $ZOOCFG"* | *QuorumPeerMain*"$ZOOCFG"*) return 0 ;;
    esac
    return 1
  fi
  if tr '\0' '\n' 2>/dev/null < "/proc/$1/environ" | grep -qxF "$(server_mark)"; then
    return 0
  fi
  # Servers without the variable were started in the foreground or by another script.
  while IFS= read -r -d '' argument; do
    case "$argument" in
      server | *.QuorumPeerMain | *.ZooKeeperServerMain) is_server=yes ;;
      -* | '') ;;
      /*) names_this_server "$argument" && is_this=yes ;;
      *) names_this_server "/proc/$1/cwd/$argument" && is_this=yes ;;
    esac
  done 2>/dev/null < "/proc/$1/cmdline"
  [ -n "$is_server" ] && [ -n "$is_this" ]
}

start() {
  local pid waited=0
  echo -n "Starting zookeeper ... "
  if pid="$(pid_in_file)" && is_this_server "$pid"; then
    echo "already running as process $pid."
    exit 1
  fi
  if ! mkdir -p "$(dirname "$ZOOPIDFILE")" "$ZOO_LOG_DIR"; then
    echo "SERVER DID NOT START"
    exit 1
  fi
  nohup env "$(server_mark)" "$GREVY" server "$ZOOCFG" "${SERVER_ARGS[@]}" \
    > "$_ZOO_DAEMON_OUT" 2>&1 < /dev/null &
  pid=$!
  # A wrong configuration or a client port in use ends the server within a second. The ports for
  # other servers are tried for two seconds, or as long as electionPortBindRetry says.
  while [ "$waited" -lt 10 ] \
    || { [ "$waited" -lt 50 ] && grep -q 'cannot listen on .* yet' "$_ZOO_DAEMON_OUT"; }; do
    sleep 0.1
    waited=$((waited + 1))
    if ! running "$pid"; then
      echo "FAILED TO START"
      tail -n 20 "$_ZOO_DAEMON_OUT" >&2
      exit 1
    fi
  done
  # A start that fails must not replace the number of a server that runs.
  if ! echo -n "$pid" > "$ZOOPIDFILE"; then
    kill "$pid" 2>/dev/null
    echo "FAILED TO WRITE PID"
    exit 1
  fi
  echo "STARTED"
}

# Stops the server. Returns 1 if the pid file is not valid, and 2 if the server is still running.
stop() {
  local pid waited=0
  echo -n "Stopping zookeeper ... "
  if [ ! -f "$ZOOPIDFILE" ]; then
    echo "no zookeeper to stop (could not find file $ZOOPIDFILE)"
    return 0
  fi
  if ! pid="$(pid_in_file)"; then
    echo "no zookeeper to stop ($ZOOPIDFILE holds no process id)"
    return 1
  fi
  if running "$pid"; then
    if ! is_this_server "$pid"; then
      rm -f "$ZOOPIDFILE"
      echo "no zookeeper to stop (process $pid is another program now; removed $ZOOPIDFILE)"
      return 0
    fi
    if ! kill "$pid" 2>/dev/null && running "$pid"; then
      echo "process $pid cannot be stopped by $(id -un); run this as its user or as root"
      return 2
    fi
    # Before it ends, a server hands over the leadership and syncs its log.
    while running "$pid"; do
      if [ "$waited" -ge 300 ]; then
        echo "process $pid is still running after 30 seconds"
        return 2
      fi
      sleep 0.1
      waited=$((waited + 1))
    done
  fi
  rm -f "$ZOOPIDFILE"
  echo "STOPPED"
}

# Sets clientPort, clientPortAddress and isSSL from the configuration.
find_client_port() {
  isSSL="false"
  clientPortAddress="$(cfg_value clientPortAddress "$ZOOCFG")"
  clientPortAddress="${clientPortAddress:-localhost}"
  clientPort="$(cfg_value clientPort "$ZOOCFG")"
  case "$clientPort" in
    '' | *[!0-9]*) clientPort="" ;;
    *) return 0 ;;
  esac

  local myid line
  myid="$(head -n 1 "$ZOO_DATADIR/myid" 2>/dev/null | tr -d '[:space:]')"
  case "$myid" in
    '' | *[!0-9]*)
      echo "myid could not be determined, will not able to locate clientPort in the server configs."
      ;;
    *)
      line="$(cfg_value "server.$myid" "$ZOOCFG")"
      if [ "${line#*;}" = "$line" ]; then
        echo "Client port not found in static config file. Looking in dynamic config file."
        line="$(cfg_value "server.$myid" "$(cfg_value dynamicConfigFile "$ZOOCFG")")"
      fi
      if [ "${line#*;}" = "$line" ]; then
        echo "Client port not found in the server configs"
      else
        line="${line##*;}"
        clientPort="${line##*:}"
        if [ "$clientPort" != "$line" ]; then
          clientPortAddress="${line%:*}"
          clientPortAddress="${clientPortAddress#[}"
          clientPortAddress="${clientPortAddress%]}"
        fi
      fi
      ;;
  esac
  [ -n "$clientPort" ] && return 0

  echo "Client port not found. Looking for secureClientPort in the static config."
  clientPort="$(cfg_value secureClientPort "$ZOOCFG")"
  if [ -z "$clientPort" ]; then
    echo "Unable to find either secure or unsecure client port in any configs. Terminating."
    exit 1
  fi
  isSSL="true"
  clientPortAddress="$(cfg_value secureClientPortAddress "$ZOOCFG")"
  clientPortAddress="${clientPortAddress:-localhost}"
}

# Runs a command of bash with arguments, for at most five seconds.
ask() {
  local limit=()
  if command -v timeout > /dev/null; then
    limit=(timeout 5)
  fi
  "${limit[@]}" bash -c "$1" ask "${@:2}" 2>/dev/null
}

# Sends a four-letter word to the server and prints the answer. Uses no TLS.
four_letter_word() {
  ask 'exec 3<> "/dev/tcp/$1/$2" && printf %s "$3" >&3 && cat <&3' "$@"
}

# Succeeds if something accepts connections at a host and port.
accepts_connections() {
  ask 'exec 3<> "/dev/tcp/$1/$2"' "$@"
}

# Prints the mode of the server at a host and port that needs TLS. Takes the stores from the flags of
# Java's clients.
mode_by_tls() (
  export GREVY_TLS=1
  for word in $CLIENT_JVMFLAGS $JVMFLAGS; do
    word="${word//[\"\']/}"
    case "$word" in
      -Dzookeeper.ssl.trustStore.location=*) export GREVY_CA="${word#*=}" ;;
      -Dzookeeper.ssl.trustStore.password=*) export GREVY_CA_PASSWORD="${word#*=}" ;;
      -Dzookeeper.ssl.trustStore.passwordPath=*) export GREVY_CA_PASSWORD_FILE="${word#*=}" ;;
      -Dzookeeper.ssl.keyStore.location=*) export GREVY_CERT="${word#*=}" ;;
      -Dzookeeper.ssl.keyStore.password=*) export GREVY_CERT_PASSWORD="${word#*=}" ;;
      -Dzookeeper.ssl.keyStore.passwordPath=*) export GREVY_CERT_PASSWORD_FILE="${word#*=}" ;;
    esac
  done
  "$GREVY" status --listed --output json --timeout 5000 --server "$1:$2" 2> /dev/null \
    | sed -n 's/.*"mode":"\([^"]*\)".*/Mode: \1/p'
)

status() {
  local mode=""
  find_client_port
  echo "Client port found: $clientPort. Client address: $clientPortAddress. Client SSL: $isSSL."
  if [ "$isSSL" = "true" ]; then
    mode="$(mode_by_tls "$clientPortAddress" "$clientPort")"
    if [ -z "$mode" ] && accepts_connections "$clientPortAddress" "$clientPort"; then
      echo "The server accepts connections. Its mode is unknown here, because the port needs TLS."
      echo "Name the stores in CLIENT_JVMFLAGS, as for zkCli.sh, to see the mode."
      echo "The admin server tells the mode: /commands/server_stats"
      return 0
    fi
  else
    mode="$(four_letter_word "$clientPortAddress" "$clientPort" srvr | grep '^Mode')"
  fi
  if [ -z "$mode" ]; then
    echo "Error contacting service. It is probably not running."
    exit 1
  fi
  echo "$mode"
}

case "$VERB" in
  start)
    start
    ;;
  start-foreground)
    if [ -n "$ZOO_NOEXEC" ]; then
      "$GREVY" server "$ZOOCFG" "${SERVER_ARGS[@]}"
    else
      exec "$GREVY" server "$ZOOCFG" "${SERVER_ARGS[@]}"
    fi
    ;;
  stop)
    stop || exit 1
    ;;
  restart)
    stop
    [ $? -eq 2 ] && exit 1
    start
    ;;
  status)
    status
    ;;
  print-cmd)
    printf '"%s" server "%s"' "$GREVY" "$ZOOCFG"
    [ "${#SERVER_ARGS[@]}" -gt 0 ] && printf ' %s' "${SERVER_ARGS[@]}"
    printf ' > "%s" 2>&1 < /dev/null\n' "$_ZOO_DAEMON_OUT"
    ;;
esac
