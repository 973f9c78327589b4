# The commands that build, run, test and package HyperbyteDB. `make help` lists them.
#
# Builds and tests share Cargo's release profile, so that nothing is compiled twice. `make dist` optimizes further.
.DEFAULT_GOAL := run
.PHONY: help setup build run test test-root test-all test-quick check check-code lint bench bench-sql tune compat cluster rolling sim laws damage bucket migration spark sql listeners memory minio trino helm machines compose installs installed dist image image-s3 package has-dpkg tarball repository sbom checksums audit clean

TARGET := $(or $(CARGO_TARGET_DIR),target)
# rustup's cargo may not be on the PATH of the shell that installed it.
export PATH := $(HOME)/.cargo/bin:$(PATH)

# Cargo would start a compiler for each processor, however little memory there is. Empty if there is enough.
JOBS := $(shell bash -c '. scripts/lib/machine.sh && compiler_jobs | grep -vx "$$(nproc)"' 2>/dev/null)
ifneq ($(JOBS),)
export CARGO_BUILD_JOBS ?= $(JOBS)
endif

# A line that begins with `##@` is a heading for the targets below it.
help: ## list these targets
	@awk -F ':.* ## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } \
		/^[a-z0-9-]+:.* ## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ Build and run

setup: ## install what a build needs
	@scripts/setup

# The whole workspace, so that every command resolves the same features and none
# compiles a dependency anew. For the same reason, with the features that tests turn on.
FEATURES := --features storage/test-hooks,sql/test-hooks,process-tests/test-clock
BUILD := cargo build --release --workspace $(FEATURES) --bins

# FAST=1 compiles our own crates incrementally and without optimization. Cargo keeps the results of each wrapper apart,
# and shares the dependencies.
ifeq ($(FAST),1)
build run test test-quick test-root test-all: export RUSTC_WORKSPACE_WRAPPER := $(CURDIR)/scripts/lib/rustc-unoptimized
build run test test-quick test-root test-all: export CARGO_INCREMENTAL ?= 1
endif

# Leaves the SQL engine out if scripts/setup could not get what it needs, which scripts/absent then says. Make expands a
# whole recipe before it runs the first line, so this is only for targets that have `setup` as a prerequisite.
WITHOUT_ENGINE = $(shell test -f .cargo/chdb.toml || echo --exclude hyperbytedb-engine)

build: setup ## build the database, its SQL engine and the replicator; FAST=1 without optimization
	$(BUILD) $(WITHOUT_ENGINE)
	@scripts/absent

# A node on 127.0.0.1:8086 with its data in ./data. A node alone needs no replicator, which takes minutes to compile.
run: setup ## build and start a node
	$(BUILD:--bins=--bin hyperbytedb) $(or $(WITHOUT_ENGINE),--bin hyperbytedb-engine)
	@scripts/run $(TARGET)/release/hyperbytedb

# Build output and nothing else: data, and what scripts/setup fetched, stay.
clean: ## remove build output
	cargo clean

##@ Test and check

# Compares a node that has summaries with one that has none.
FUZZ_SUMMARIES := python3 -B tests/compat/fuzz_summaries.py --node $(or $(HYPERBYTEDB_BIN),$(TARGET)/release/hyperbytedb)

# ONLY=TEXT runs the tests whose names contain the text. FAST=1 leaves out those that need an optimized build.
test: ## every test that needs no root and makes no package; ROOT_TESTS=1 adds the others
	@scripts/test $(if $(filter 1,$(ROOT_TESTS)),all,user)

test-root: ## the tests that need root or containers
	@scripts/test root

test-all: ## all tests, also those of packages; needs root
	@scripts/test all

test-quick: build ## unit and API tests, and the libraries' short integration tests
	@scripts/test quick

check: check-code ## formatting, lints, documentation and licences
	@scripts/setup deny
	RUSTDOCFLAGS=-Dwarnings cargo doc --release --no-deps --workspace $(FEATURES)
	@scripts/deny

check-code: ## only formatting and lints
	@scripts/setup checks
	@scripts/lint
	cargo fmt --all --check
	cargo clippy --release --workspace --all-targets -- -D warnings

# The part of `make check` that needs no Rust: Python, shell scripts, TypeScript.
lint: ## only the linters of Python, shell scripts and TypeScript
	@scripts/setup linters
	@scripts/lint

# Fails if the advisories cannot be fetched.
audit: ## known vulnerabilities of dependencies; needs the network
	@scripts/setup deny
	@scripts/deny advisories

##@ Measure speed

bench: ## speed, disk space and memory beside InfluxDB 1.x and VictoriaMetrics (over an hour)
	@scripts/setup bench
	@$(MAKE) --no-print-directory dist PGO=1
	@scripts/bench

bench-sql: ## only SQL, beside DuckDB (minutes); HYPERBYTEDB_BIN measures given programs
	@[ -n "$$HYPERBYTEDB_BIN" ] || $(MAKE) --no-print-directory dist PGO=1
	@BENCH_ONLY=sql scripts/bench

# `make dist PGO=1` does this by itself if there is no profile yet.
tune: ## measure which code runs often, for `make dist PGO=1` to optimize
	@PGO=1 scripts/setup dist
	@scripts/tune

##@ Long test suites (see docs/internals/testing.md)

# `make test` runs the costly tests at a smaller size.
compat cluster rolling sim laws damage bucket migration spark sql listeners memory: export FULL_SIZE := 1

# Against a real InfluxDB; COMPAT_QUERIES and COMPAT_SEEDS make it large.
compat: ## send the same statements to InfluxDB 1.x and to HyperbyteDB
	@scripts/setup tests
	$(BUILD)
	@scripts/compat
	cargo test --release --workspace --quiet --test storage summaries::
	$(FUZZ_SUMMARIES) --seeds $${COMPAT_SEEDS:-2-8} --rounds 6 --queries $${COMPAT_QUERIES:-1500}
	python3 -B tests/compat/lifetimes.py --node $(or $(HYPERBYTEDB_BIN),$(TARGET)/release/hyperbytedb) --seeds $${COMPAT_SEEDS:-1-60}

# scripts/cluster lists the variables that make it longer.
cluster: ## three nodes under killed processes and network failures (an hour); needs root
	@scripts/setup root-tests
	@scripts/cluster

rolling: build ## upgrade a cluster from the programs in EARLIER_BUILD=DIR, roll it back, and sync new nodes across the versions
	cargo test --release --workspace $(WITHOUT_ENGINE) --test cluster rolling:: -- --ignored

# Replicators in simulated time, under faults that a seed decides: TEST_SEED=7 repeats one.
sim: setup ## a thousand clusters in simulated time, each with different faults
	SIM_SEEDS=$${SIM_SEEDS:-1000} cargo test --release --workspace $(WITHOUT_ENGINE) --test simulation -- --nocapture --test-threads 1

# Properties on many new cases: PROPTEST_RNG_SEED=7 repeats a run. The SQL engine's process tests need privileges.
laws: PROPTEST_RNG_SEED ?= $(shell date +%s)
laws: PROPTEST_CASES ?= 1000
laws: setup ## every property test on a thousand new cases
	PROPTEST_RNG_SEED=$(PROPTEST_RNG_SEED) PROPTEST_CASES=$(PROPTEST_CASES) cargo test --release --workspace $(WITHOUT_ENGINE) --lib -- --skip _as_root
	PROPTEST_RNG_SEED=$(PROPTEST_RNG_SEED) PROPTEST_CASES=$(PROPTEST_CASES) cargo test --release --workspace --exclude hyperbytedb-engine --test engine

# Catalogs, logs, and what replicators keep, damaged in ways that a seed decides: DAMAGE_SEED=7 repeats one.
damage: setup ## a thousand corrupt catalogs and WALs; no point may be lost silently
	DAMAGE_SEEDS=$${DAMAGE_SEEDS:-1000} cargo test --release --workspace --exclude hyperbytedb-engine --lib --test engine -- damage corrupt
	POWER_LOSSES=$${POWER_LOSSES:-20} cargo test --release --workspace --exclude hyperbytedb-engine --test engine -- power_loss::

# Nodes whose bucket fails, and nodes that are reset, cloned or restored, for long: BUCKET_SEED=7 repeats one.
bucket: ## nodes whose S3 service fails, or that go back in time
	@scripts/setup tests
	BUCKET_SEEDS=$${BUCKET_SEEDS:-100} cargo test --release --workspace --test storage bucket_faults:: -- --nocapture
	OWNERSHIP_SEEDS=$${OWNERSHIP_SEEDS:-20} cargo test --release --workspace --test parquet ownership_model:: -- --nocapture

# 200 moves from a real InfluxDB under random changes, and 200 faults that `migrate verify` must name.
migration: ## 200 migrations from a real InfluxDB under random changes
	@scripts/setup tests
	$(BUILD)
	MIGRATION_SEEDS=$${MIGRATION_SEEDS:-200} PLANTED_SEEDS=$${PLANTED_SEEDS:-10} \
		cargo test --release --workspace --test cli migrate_model:: -- --nocapture --test-threads 1

# Exports and data files read by Spark, beside DuckDB and ClickHouse, and after more random changes; needs Java 17 or 21.
spark: ## read exports and data files with Spark; needs Java
	@scripts/setup tests
	$(BUILD)
	WITH_SPARK=1 COPY_SEEDS=$${COPY_SEEDS:-10} cargo test --release --workspace --test parquet -- --test-threads 1 --skip _as_root

# The random tests of SQL at full size and with a new seed: TEST_SEED=7 repeats a run.
sql: ## SQL against InfluxQL, with and without pushdown, and under engine faults
	@scripts/setup tests
	$(BUILD)
	TEST_SEED=$${TEST_SEED:-$$(date +%s)} SQL_AGGREGATES=$${SQL_AGGREGATES:-900} SQL_STATEMENTS=$${SQL_STATEMENTS:-2000} \
		SQL_FAULTS=$${SQL_FAULTS:-50} cargo test --release --workspace --test sql -- --show-output model:: pushdown:: faults::

# The comparisons of the listeners with a real InfluxDB, at full size and with a new seed.
listeners: ## random Graphite and collectd input to InfluxDB 1.x and to HyperbyteDB
	@scripts/setup tests
	$(BUILD)
	TEST_SEED=$${TEST_SEED:-$$(date +%s)} GRAPHITE_CASES=$${GRAPHITE_CASES:-200} COLLECTD_CASES=$${COLLECTD_CASES:-2000} \
		cargo test --release --workspace --test services -- graphite:: collectd::

memory: build ## the peak of each kind of statement, and ten minutes of writes and dashboards within 256 MB; needs root
	cargo test --release --workspace --test storage memory_limit::peaks:: -- --nocapture
	MEMORY_SECONDS=600 cargo test --release --workspace --test storage memory_limit::node_survives -- --nocapture

minio: build ## S3 uploads and copies against a real MinIO; needs `minio` on the PATH
	cargo test --release --workspace --test storage -- --ignored ::minio_
	cargo test --release --workspace --test cluster -- --ignored ::minio_

# Both programs are on conda-forge: micromamba create -p DIR -c conda-forge trino-server minio-server
trino: build ## a Trino cluster reads the Iceberg tables from MinIO; needs `trino-server`, its Java and `minio` on the PATH
	cargo test --release --workspace --test parquet -- --ignored --nocapture iceberg_manual::trino::

helm: build ## the Helm chart on a real Kubernetes API server; see docs/internals/testing.md
	@scripts/setup root-tests
	cargo test --release --workspace --test deployment helm:: -- --include-ignored --test-threads 1

machines: build ## `take-over` on machines with systemd, under signals, reboots and a full disk; needs root
	@ONLY=machine_takeover:: scripts/test root --run-ignored all

# `make test-root` does it, too.
compose: ## the cluster of docker-compose.yml in its own Docker engine; needs root
	@ONLY=compose:: scripts/test root --no-capture

# ONLY=TEXT tries one way, such as `package` or `docker`.
installs: ## every way of installing, each from a fresh clone (over an hour); needs root
	@scripts/test root --no-capture --profile installs --run-ignored only

# Whether `cargo install` of the last commit gives a program that works.
installed: setup ## check that `cargo install` gives a working program
	@scripts/installed

##@ Package and release

# The three programs with the engine library; ARCH=arm64 makes them for such machines. PGO=1 takes a second build,
# which a profile of the first one optimizes; the packages, the tarball and the images take it too.
dist: ## the programs and the chDB library for other machines; ARCH=arm64 for arm64
	@scripts/setup dist
	@scripts/dist

# BINARIES=prebuilt takes the programs of `make dist` instead of compiling them in Docker.
# IMAGE_ARGS: more for `docker build`, such as another base or labels.
BINARIES ?= compiled
DOCKER_BUILD = $(if $(filter compiled prebuilt,$(BINARIES)),,$(error BINARIES must be compiled or prebuilt))DOCKER_BUILDKIT=1 \
	docker build $(if $(ARCH),--platform linux/$(ARCH)) --build-arg BINARIES=$(BINARIES) --build-arg PGO=$(PGO) \
	--build-arg HYPERBYTEDB_COMMIT=$(shell scripts/commit) $(IMAGE_ARGS)
image: $(if $(filter prebuilt,$(BINARIES)),$(if $(ARCH),,dist)) ## container images: the database with and without SQL, and the replicator
	$(if $(and $(ARCH),$(filter prebuilt,$(BINARIES))),$(error BINARIES=prebuilt is only for this machine: leave out ARCH))
	$(DOCKER_BUILD) --target hyperbytedb --tag hyperbytedb .
	$(DOCKER_BUILD) --target drop-in --tag hyperbytedb-drop-in .
	$(DOCKER_BUILD) --target slim --tag hyperbytedb-slim .
	$(DOCKER_BUILD) --target replicator --tag hyperbytedb-replicator .

# The service of the profile s3.
image-s3: ## the image of the S3 service in docker-compose.yml
	$(if $(filter prebuilt,$(BINARIES)),cargo install --locked --features binary --root dist/s3 s3s-fs@0.14.1)
	$(DOCKER_BUILD) --target s3 --tag hyperbytedb-s3 .

# Debian packages of the programs and of the engine library, with units for systemd.
package: has-dpkg dist ## Debian packages with systemd units
	@scripts/package

# Reports a missing dpkg-deb before the long build.
has-dpkg:
	@command -v dpkg-deb >/dev/null || { echo 'Packages need dpkg-deb: install dpkg, or use make tarball' >&2; exit 1; }

# The same for other systems.
tarball: dist ## an archive for other systems
	@scripts/tarball

# A Debian repository of the packages in dist/, to be put on any web server.
repository: ## an apt repository of the packages, as static files
	@scripts/repository

# The dependencies differ by architecture, so each file's name includes it.
sbom: ## software bills of materials
	cargo install --locked --root dist/tools cargo-cyclonedx@0.5.10
	PATH="$(CURDIR)/dist/tools/bin:$$PATH" cargo cyclonedx --quiet --format json --spec-version 1.5 \
		--describe binaries --manifest-path hyperbytedb/Cargo.toml
	mv hyperbytedb/hyperbytedb_bin.cdx.json dist/hyperbytedb-linux-$$(uname -m).cdx.json
	mv engine/hyperbytedb-engine_bin.cdx.json dist/hyperbytedb-engine-linux-$$(uname -m).cdx.json
	mv replicator/hyperbytedb-replicator_bin.cdx.json dist/hyperbytedb-replicator-linux-$$(uname -m).cdx.json
	rm tests/bench-client_bin.cdx.json

checksums: ## checksums of the release files
	cd dist && sha256sum *.deb *.tar.gz *.cdx.json >SHA256SUMS
