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

# need PACKAGE [PROBE...]: notes the package as missing unless the probe succeeds. Without a probe, the package must have
# brought a program of its own name.
need() {
    local package=$1
    shift
    [ $# -gt 0 ] || set -- have "$package"
    "$@" >/dev/null 2>&1 || MISSING+=("$package")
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

has_venv() { python3 -c 'import venv, ensurepip'; }
has_browser() { have chromium-headless-shell || have chromium || have google-chrome; }
has_go_client() { GO111MODULE=off GOPATH=/usr/share/gocode go list github.com/influxdata/influxdb1-client/v2; }

# Whether `docker build` can use BuildKit, which is a plugin since Docker 23.
has_buildkit() {
    local PATH=/usr/bin:$PATH # As in scripts/docker.
    docker buildx version || [[ $(docker --version) =~ version\ (19|20)\. ]]
}

find_build_packages() {
    need build-essential have c++
    need clang
    need libclang-dev has_libclang
    need pkg-config
    # Only for the build script of chdb-rust; no program links it.
    need libssl-dev pkg-config --exists openssl
    have curl || MISSING+=(curl ca-certificates)
    need make
    # Bundles the console.
    need npm
    if [ -n "$CROSS" ]; then
        need "g++-${CROSS//_/-}" have "$CROSS-g++"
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
    if have influxd && [[ $(influxd version 2>&1) =~ ^(InfluxDB\ v[2-9]|influxdb3) ]]; then
        die "the tests need InfluxDB 1.x, but $(command -v influxd) is newer: put 1.x's influxd and influx first on the PATH"
    fi
    need influxdb have influxd
    need influxdb-client have influx
    # Clients, and the proxies that stand in front of a node.
    need python3-venv has_venv
    need 'chromium-headless-shell|chromium' has_browser
    need openssl
    need golang-go have go
    need golang-github-influxdata-influxdb1-client-dev has_go_client
    need nginx-light have nginx
    need caddy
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
    need git
}

find_root_test_packages() {
    # Faults between the hosts of a cluster.
    need nftables have nft
    # Machines that systemd has booted, and their load balancer.
    need debootstrap
    need debian-archive-keyring compgen -G '/usr/share/keyrings/debian-archive-keyring.*'
    need systemd-container have systemd-nspawn
    need haproxy
    # Lets the containers of a private Docker engine download packages.
    need slirp4netns
    need python3-yaml /usr/bin/python3 -c 'import yaml'
    need docker.io have dockerd
    need 'docker-cli|docker.io' have docker
    # Which plugins are missing depends on the client.
    install_missing
    need docker-buildx has_buildkit
    need 'docker-compose-v2|docker-compose' scripts/compose version
}

find_linter_packages() {
    need git
    need shellcheck
    have npm || MISSING+=(npm ca-certificates)
    has_venv 2>/dev/null || MISSING+=(python3-venv ca-certificates)
}

# first_available 'a|b': the first of these packages that apt can install, or else the last, which apt then reports.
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

# Installs the missing packages, and leaves every service as it was. The tests start the servers that they need, so no
# package may start or restart one, and those that the installation enables are disabled again.
install_missing() {
    [ ${#MISSING[@]} -gt 0 ] || return 0
    local sudo=() packages=() name enabled_before status=0
    have apt-get || die "please install what Debian calls: ${MISSING[*]}"
    if [ "$(id -u)" != 0 ]; then
        have sudo || die "please install: ${MISSING[*]}"
        sudo=(sudo)
    fi
    say "installing ${MISSING[*]}"
    "${sudo[@]}" apt-get update -qq
    for name in "${MISSING[@]}"; do packages+=("$(first_available "$name")"); done
    local install=(apt-get install -y -qq --no-install-recommends --no-remove --no-upgrade "${packages[@]}")
    "${sudo[@]}" "${install[@]}" --download-only >/dev/null || die "apt could not fetch: ${packages[*]}"
    enabled_before=$(enabled_units)
    # An interrupt ends apt, but not this function before it has disabled the new units.
    trap 'status=130' INT TERM HUP
    # Offline, systemctl ignores requests to start or stop a unit. The run level does the same where there is no systemd.
    "${sudo[@]}" env DEBIAN_FRONTEND=noninteractive SYSTEMD_OFFLINE=1 RUNLEVEL=1 NEEDRESTART_SUSPEND=1 \
        "${install[@]}" >/dev/null || status=$?
    for name in $(comm -13 <(echo "$enabled_before") <(enabled_units)); do
        "${sudo[@]}" systemctl disable --quiet --no-reload "$name" 2>/dev/null || say "please disable $name"
    done
    trap - INT TERM HUP
    [ "$status" = 0 ] || die "apt could not install: ${packages[*]}"
    MISSING=()
}
