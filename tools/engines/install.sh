# shellcheck shell=bash
# Installs engines with apt-get, Maven and micromamba, skipping those already installed.

# need_packages COMMAND:PACKAGE…: installs the packages of the commands that are missing.
need_packages() {
  local pair missing=()
  for pair in "$@"; do
    command -v "${pair%%:*}" >/dev/null || missing+=("${pair#*:}")
  done
  (( ${#missing[@]} == 0 )) || apt_install "${missing[@]}"
}

apt_install() {
  (( EUID == 0 )) || die "missing packages; as root: apt-get install --no-install-recommends $*"
  command -v apt-get >/dev/null || die "apt-get is not available; install $* manually and try again"
  say "installing $* with apt-get"
  compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null || apt-get update -qq
  # Stale package lists can refer to removed packages, so update them and retry once.
  without_daemons apt_get "$@" || { apt-get update -qq && without_daemons apt_get "$@"; } ||
    die "apt-get could not install $*"
}
apt_get() { DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null; }

# without_daemons COMMAND… runs COMMAND and prevents the packages that it installs from starting their
# services.
without_daemons() {
  local policy=/usr/sbin/policy-rc.d status=0
  if [[ -e $policy ]]; then
    "$@"
    return
  fi
  printf '#!/bin/sh\nexit 101\n' >"$policy"
  chmod +x "$policy"
  "$@" || status=$?
  rm -f "$policy"
  disable_services redis-server postgresql
  return "$status"
}

# disable_services NAME… keeps newly installed services from starting at the next boot.
disable_services() {
  if [[ -d /run/systemd/system ]]; then systemctl disable "$@" >/dev/null 2>&1 || true; fi
}

# java_home prints the directory of a Java runtime with the pinned major version. Cassandra does not
# support newer ones.
java_home() {
  local candidate
  for candidate in "${PARLEY_ENGINES_JAVA_HOME:-}" /usr/lib/jvm/*"-$java_major-"* "${JAVA_HOME:-}"; do
    [[ $candidate && -x $candidate/bin/java ]] || continue
    # Capture all of the output, so that java does not write to a closed pipe.
    if [[ $("$candidate/bin/java" -version 2>&1) == *"version \"$java_major."* ]]; then
      printf '%s' "$candidate"
      return
    fi
  done
  return 1
}
require_java_home() { java=$(java_home) || die "Java $java_major not found; run: $self install, or set PARLEY_ENGINES_JAVA_HOME"; }
ensure_java() { java_home >/dev/null || apt_install "$java_package"; }

# Run in a temporary directory: outside a project, Maven creates ${project.basedir} in the working
# directory.
mvn_quiet() (
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  cd "$scratch"
  mvn -B -q "$@" 2>&1 | sed $'s/\e\\[[0-9;]*m//g'
)
plugin=org.apache.maven.plugins:maven-dependency-plugin:$maven_dependency_plugin

# fetch_jars DIRECTORY GROUP:ARTIFACT:VERSION… downloads the artifacts and their runtime dependencies.
fetch_jars() {
  local target=$1 pom group artifact version status=0
  shift
  need_packages mvn:maven
  pom=$(mktemp -d)
  {
    say '<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>'
    say '<groupId>engines</groupId><artifactId>engine</artifactId><version>1</version><packaging>pom</packaging><dependencies>'
    while IFS=: read -r group artifact version; do
      say "<dependency><groupId>$group</groupId><artifactId>$artifact</artifactId><version>$version</version></dependency>"
    done < <(printf '%s\n' "$@")
    say '</dependencies></project>'
  } >"$pom/pom.xml"
  mvn_quiet --strict-checksums -f "$pom/pom.xml" "$plugin:copy-dependencies" -DincludeScope=runtime -DoutputDirectory="$target" || status=$?
  rm -rf "$pom"
  return "$status"
}
# fetch_archive DIRECTORY ARTIFACT SHA256 downloads and unpacks an archive. It verifies a pinned
# checksum, because the repository does not publish one for every archive.
fetch_archive() {
  local archive
  need_packages mvn:maven
  mvn_quiet "$plugin:copy" -Dartifact="$2" -DoutputDirectory="$1/archive" || return 1
  archive=("$1"/archive/*)
  sha256sum --quiet -c <<<"$3  ${archive[0]}" || return 1
  rm -rf "$1/archive"
  mvn_quiet "$plugin:unpack" -Dartifact="$2" -DoutputDirectory="$1"
}

# fetch_environment DIRECTORY PACKAGE=VERSION [OPTION…] installs a conda-forge package and its
# libraries in DIRECTORY/prefix.
fetch_environment() {
  local client
  client=$(command -v micromamba || command -v mamba || command -v conda) ||
    die "cannot download $2 from conda-forge: install micromamba, mamba or conda, or install it by hand in ${1%.part}"
  "$client" create -y -q -p "$1/prefix" --override-channels -c conda-forge "${@:3}" "$2" >/dev/null
}
# fetch_program DIRECTORY PACKAGE=VERSION PROGRAM copies one program out of a conda-forge package. The
# program must need no libraries other than the system's.
fetch_program() {
  fetch_environment "$1" "$2" --no-deps && cp "$1/prefix/bin/$3" "$1/$3" && rm -rf "$1/prefix"
}

# ensure_cached NAME COMMAND ARGUMENT… runs `COMMAND DIRECTORY ARGUMENT…` unless NAME is already cached.
# It renames the directory into place on success, so a partial download is never used.
ensure_cached() {
  local name=$1 part=$cache/$1.part t
  [[ ! -d $cache/$name ]] || return 0
  t=$(now_ms)
  rm -rf "$part"
  mkdir -p "$part"
  "$2" "$part" "${@:3}" || die "failed to download $name; see the output above"
  chmod -R a+rX "$part"
  mv "$part" "$cache/$name"
  say "downloaded $name in $(since "$t")"
}

# cached_path NAME prints the directory of a download, or exits with installation instructions.
cached_path() {
  [[ -d $cache/$1 ]] || die "$1 isn't installed; run: $self install"
  as_user test -r "$cache/$1" || die "$engine_user cannot read $cache/$1; set PARLEY_ENGINES_CACHE to a world-readable directory"
  printf '%s' "$cache/$1"
}

install_engines() {
  local engine home=/
  umask 022
  mkdir -p "$cache" || die "cannot create $cache; set PARLEY_ENGINES_CACHE to a writable directory"
  exec 9>"$cache/.lock"
  flock -w 900 9 || die "timed out waiting for another installation to release $cache/.lock"
  need_packages pgrep:procps curl:curl
  ensure_user
  for engine in "$@"; do
    if [[ $engine =~ ^(cassandra|kafka|elasticsearch)$ ]]; then ensure_java; fi
    hook install
  done
  exec 9>&-
  say "installed in $cache: $*"
}
