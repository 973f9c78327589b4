# shellcheck shell=bash
# Finds out which system packages are missing, and installs them. Sourced by scripts/setup, after machine.sh.
#
# Each probe asks whether the machine can do something, not where Debian keeps it, so that it also passes on other
# distributions. The names of the packages are Debian's.

# Daemons are in directories that are not on every user's PATH.
PATH=$PATH:/usr/sbin:/sbin

say() { printf 'setup: %s\n' "$*"; }
die() { printf 'setup: %s\n' "$*" >&2; exit 1; }
have() { command -v "$1" >/dev/null 2>&1; }

# The packages to install. `a|b` stands for the first of them that the distribution has.
MISSING=()
# More of them, which only serve a part that has a check of its own.
WANTED=()

# need PACKAGE [PROBE...]: notes the package as missing unless the probe succeeds. Without a probe, the package must have
# brought a program of its own name.
need() {
    local package=$1
    shift
    [ $# -gt 0 ] || set -- have "$package"
    "$@" >/dev/null 2>&1 || MISSING+=("$package")
}

# want PACKAGE [PROBE...]: like need, for a package whose absence is no fault in itself.
want() {
    local MISSING=()
    need "$@"
    WANTED+=("${MISSING[@]}")
}

# Whether bindgen can load libclang.
has_libclang() {
    local directory
    [[ $(ldconfig -p) =~ libclang(-[0-9]+)?\.so ]] && return
    for directory in "${LIBCLANG_PATH:-}" "$(llvm-config --libdir)" "$(clang -print-resource-dir)/../.."; do
        [ -n "$directory" ] && compgen -G "$directory/libclang.so*" && return
    done
    return 1
}

# Prints the library's path, which differs between distributions. The tests call this, too.
find_faketime() {
    local found
    found=$(find /usr/lib* /usr/local/lib* -maxdepth 3 -name libfaketimeMT.so.1 -print -quit 2>/dev/null)
    [ -n "$found" ] && echo "$found"
}

# The distributions' own packages are older, so apt is not asked for it.
MIN_NODE=26
# shellcheck disable=SC2034 # The scripts that source this file use it.
NODE_REMEDY="install Node.js $MIN_NODE or newer, with npm"

has_node() { have npm && [[ $(node --version 2>/dev/null) =~ ^v([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -ge $MIN_NODE ]; }
has_python() { python3 -c 'import sys; sys.exit(sys.version_info < (3, 10))' 2>/dev/null; }
has_venv() { python3 -c 'import venv, ensurepip'; }
# Only the build script of chdb-rust needs them; no program links OpenSSL.
has_openssl_headers() { [ -n "${OPENSSL_DIR:-}" ] || pkg-config --exists openssl 2>/dev/null; }
has_newer_influxd() { have influxd && [[ $(influxd version 2>&1) =~ ^(InfluxDB\ v[2-9]|influxdb3) ]]; }
has_browser() { have chromium-headless-shell || have chromium || have google-chrome; }
has_go_client() { GO111MODULE=off GOPATH=/usr/share/gocode go list github.com/influxdata/influxdb1-client/v2; }

# Whether `docker build` can use BuildKit, which is a plugin since Docker 23.
has_buildkit() {
    local PATH=/usr/bin:$PATH # As in scripts/docker.
    docker buildx version || [[ $(docker --version) =~ version\ (19|20)\. ]]
}

find_build_packages() {
    want build-essential have c++
    want clang
    want libclang-dev has_libclang
    want make
    # For the SQL engine.
    want pkg-config
    want libssl-dev has_openssl_headers
    have curl || WANTED+=(curl ca-certificates)
    if [ -n "$CROSS" ]; then
        want "g++-${CROSS//_/-}" have "$CROSS-g++"
        need qemu-user have "${EMULATOR[0]}"
    fi
}

find_dist_packages() {
    # Runs the load that a profile-guided build is trained with.
    need python3
    # Make and sign an apt repository.
    ! have apt-get || need apt-utils have apt-ftparchive
    need gnupg have gpg
}

find_test_packages() {
    # The tests compare with a real InfluxDB 1.x. Its package would replace the programs of another version.
    if ! has_newer_influxd; then
        need influxdb have influxd
        need influxdb-client have influx
    fi
    # Clients, and the proxies that stand in front of a node.
    need curl
    need python3-venv has_venv
    need 'chromium-headless-shell|chromium' has_browser
    need openssl
    need golang-go have go
    need golang-github-influxdata-influxdb1-client-dev has_go_client
    need nginx-light have nginx
    need caddy
    need haproxy
    need prometheus
    need collectd-core have collectd
    need victoria-metrics have vmctl
    # The manual's commands run in a network of their own.
    need iproute2 have ip
    # Gives single processes a wrong clock.
    need libfaketime find_faketime
    # Shows whether what is acknowledged was synced.
    need strace
    # Measures the memory of commands in the benchmarks. The shell has a keyword of the same name.
    need time type -P time
    # Emulates old processors.
    [ "$MACHINE" != x86_64 ] || need qemu-user have qemu-x86_64
    need systemd have systemd-analyze
    # The shell has a command of the same name.
    need procps type -P kill
    need git
}

find_root_test_packages() {
    # Faults between the hosts of a cluster.
    need nftables have nft
    # Machines that systemd has booted.
    need debootstrap
    need debian-archive-keyring compgen -G '/usr/share/keyrings/debian-archive-keyring.*'
    need systemd-container have systemd-nspawn
    # Lets the containers of a private Docker engine download packages.
    need slirp4netns
    need python3-yaml /usr/bin/python3 -c 'import yaml'
    need docker.io have dockerd
    need 'docker-cli|docker.io' have docker
    # Which plugins are missing depends on the client.
    have docker || return 0
    need docker-buildx has_buildkit
    need 'docker-compose-v2|docker-compose' scripts/compose version
}

find_linter_packages() {
    need git
    need shellcheck
    need python3-venv has_venv
    has_venv 2>/dev/null || WANTED+=(ca-certificates)
}

# first_available 'a|b': the first of these packages that apt can install, or else the last.
first_available() {
    local name
    for name in ${1//|/ }; do
        [[ $(LC_ALL=C apt-cache policy "$name") =~ Candidate:\ [0-9] ]] && break
    done
    echo "$name"
}

# Without the units of snaps, such as Ubuntu's Chromium, which would stop working if these were disabled.
enabled_units() {
    ! have systemctl || systemctl list-unit-files --state=enabled --no-legend | awk '!/^snap/ { print $1 }' | sort
}

APT_INSTALL=(apt-get install -y -qq --no-install-recommends --no-remove --no-upgrade)

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# download PACKAGE...: prints those of the packages that apt has fetched. One that it lacks must not cost the others.
download() {
    local package
    if as_root "${APT_INSTALL[@]}" --download-only "$@" >/dev/null 2>&1; then
        printf '%s\n' "$@"
        return
    fi
    for package; do
        if as_root "${APT_INSTALL[@]}" --download-only "$package" >/dev/null; then
            echo "$package"
        fi
    done
}

# install_downloaded PACKAGE...: leaves every service as it was. The tests start the servers that they need, so no package
# may start or restart one, and those that the installation enables are disabled again.
install_downloaded() {
    local name enabled_before interrupted=''
    enabled_before=$(enabled_units)
    # An interrupt ends apt, but not this function before it has disabled the new units.
    trap 'interrupted=1' INT TERM HUP
    # Offline, systemctl ignores requests to start or stop a unit. The run level does the same where there is no systemd.
    as_root env DEBIAN_FRONTEND=noninteractive SYSTEMD_OFFLINE=1 RUNLEVEL=1 NEEDRESTART_SUSPEND=1 \
        "${APT_INSTALL[@]}" "$@" >/dev/null || say "apt could not install all of: $*"
    for name in $(comm -13 <(echo "$enabled_before") <(enabled_units)); do
        as_root systemctl disable --quiet --no-reload "$name" 2>/dev/null || say "please disable $name"
    done
    trap - INT TERM HUP
    [ -z "$interrupted" ] || die "the installation was interrupted"
}

# Installs as many of the missing and the wanted packages as it can. The caller's probes then tell what is there.
install_missing() {
    local names=("${WANTED[@]}" "${MISSING[@]}") packages=() name
    MISSING=()
    WANTED=()
    [[ ${#names[@]} -gt 0 && ${SKIP_APT:-} != 1 ]] || return 0
    if ! have apt-get; then
        say "there is no apt to install what Debian calls: ${names[*]}"
        return
    fi

    say "installing ${names[*]}"
    if ! as_root true 2>/dev/null; then
        say "only root can install packages, and sudo is missing or has refused; SKIP_APT=1 saves the attempt"
        return
    fi

    # One stale source is enough for this to fail.
    as_root apt-get update -qq || say "apt could not update all of its lists, and goes on with those that it has"
    for name in "${names[@]}"; do packages+=("$(first_available "$name")"); done
    mapfile -t packages < <(download "${packages[@]}")
    [ ${#packages[@]} = 0 ] || install_downloaded "${packages[@]}"
}
