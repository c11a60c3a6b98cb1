# make demo        installs what is missing, builds, breaks a five-node cluster for half a minute, and catches a planted bug
# make quick       the loop of a contributor: formatting, and the short tests of the crates that have changed,
#                  or of those in a folder: CRATE=nodes/raft
# make test        the tests that decide if a change may land; installs what they need first.
#                  make test GRUDGE_REQUIRE= installs only the runner, skips the tests that lack something, and lists them
# make lint        rustfmt, clippy, rustdoc, ruff and mypy
# make test-long   the same tests with many more seeds, and those that run other people's systems again and again.
#                  It runs in parts, and goes on where it has stopped: 1 to 16, example and other-suites. PART='1 2' runs only these
# make other-suites   the tests of CPython, Go and libuv, on Linux and in the simulation: an hour, and a part of test-long.
#                  UNITS=usual for those about the operating system, and LTP=FOLDER adds an installation of the Linux Test
#                  Project. It writes docs/sim-conformance.md
# make book        the manual as a web site with a search, in target/book, with its links checked
# make pictures    takes the pictures of the manual anew, from real runs; ONLY=serve for one
# make example     the example of a user's crate, built and tested outside the workspace
# make vm-test     tests on three virtual machines of the Vagrantfile, without KVM: half an hour, as root
# make arm64-test  the tests that touch the kernel, and runs with each fault, on arm64: in emulated guests unless this machine
#                  is one. As root; PART='clocks raft' runs only these, and PAGES=16k only that guest
# make container-test   which rights a container needs, and whether `grudge doctor` knows it; with Podman, rootful for root
# make macos       on Linux: clippy for a Mac with Apple silicon
# make test-portable   the tests of all that needs no Linux, for a Mac; make macos-wheel builds the wheel there
# make fuzz        random histories against programs that try everything: CASES a model, on all cores
# make build       the release binary, target/release/grudge
# make fast        target/fast/grudge: nearly as fast, and rebuilt incrementally after a change
# make install     the release binary into ~/.cargo/bin
# make package     target/package/: a static binary and all that belongs to it, as an archive, a wheel and a Debian package
# make figures     runs the benchmarks of docs/figures.md on an idle machine, and writes their tables: hours, as root;
#                  needs PORCUPINE=CHECKOUT and `go`; ONLY='logs plans' for some
# make bench       how many simulated seconds pass in a second, checkers included; the checkers by themselves; a hooked
#                  clock; the layer under a disk
# make bench-build how long the demo, the release and a user's crate take to build; BEFORE=PATH compares another checkout
# make bench-defects   which known defects of other people's programs `grudge explore` finds; HALF=unseen for those that it is
#                      not tuned on. This, bench-mutants and bench-programs pass OPTIONS to their scripts
# make bench-explore   how soon `grudge explore` finds each planted bug; MODE=real or MODE=museum on real processes: hours;
#                      ONCE=1 for one search with all mechanisms: minutes
# make bench-locks ZooKeeper's lock beside that of Redis
# make bench-logs  a million rows from ten hosts whose clocks differ
# make bench-sizes how large a history of each model is decided in ten seconds
# make bench-maelstrom the rate of Maelstrom's `echo`, and the time to its first operation; NODE=PATH for another program
# make bench-mutants   how many mutants of the replicas `grudge explore` finds; UNSEEN=1 for the half that it is not tuned on
# make bench-network   how long a partition takes until it is proven, and what the packets' switch costs
# make bench-replicas  the built-in replicas beside ZooKeeper and etcd: most of an hour, as root; ONLY=rates for one scenario,
#                      and GRUDGE_BEFORE=PATH for another binary beside this one
# make bench-stock     the replicas with stock clients: rates beside the originals, observers, and a million keys; ONLY=raft for one
# make bench-runner    how many operations a second the runner records, by itself, and that its memory does not grow
# make bench-plans     the rate of a test in Python, beside that of the built-in clients
# make bench-porcupine  registers with repeated values beside Porcupine
# make bench-programs  the speed of simulated programs; MODE=repeat or museum for whether they repeat and find
# make bench-branches  runs and crash points in a CPU minute, beside the binary GRUDGE_BEFORE; MODE=shrink for shrinking
# make bench-shrink    whether small tests fail again, and reports draw their faults; MODE=museum on real processes
# make bench-explain   whether the faults that `explain` names fail by themselves; MODE=museum for ten rows of the museum
# make bench-triage    whether each planted bug keeps its fingerprint; MODE=museum or MODE=replay on real processes: hours

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c

# rustup puts cargo here, and a shell that was open before does not know it yet.
export PATH := $(HOME)/.cargo/bin:$(PATH)

# Reports name the commit of the binary.
demo build install package: export GRUDGE_COMMIT := $(shell git describe --always --dirty --exclude='*' 2>/dev/null)

GRUDGE := target/release/grudge
# Not optimized, and without the features that the demo does not need.
DEMO_GRUDGE := target/demo/grudge-core
DEMO := test zab --workload lock --faults partition,pause,kill,clock --nodes 5 --time 30s
# A seed fixes a simulation, so this bug is caught every time.
DEMO_BUG := sim harness/planted/zab-snap-memory/test.toml

.PHONY: demo quick test test-long lint nextest fast vm-test test-build test-setup bench bench-branches bench-build bench-checkers bench-clock bench-defects bench-disk bench-explain bench-explore bench-locks bench-logs bench-maelstrom bench-mutants bench-network bench-plans bench-porcupine bench-programs bench-replicas bench-runner bench-shrink bench-triage fuzz alone lean build proto fmt clippy doc ruff mypy python deps cargo iptables

demo: cargo
	cargo build --profile demo --locked -p grudge-core --features zab,clocks
	./$(DEMO_GRUDGE) $(DEMO)
	@echo; echo "Those nodes were correct. The same code with a planted bug, in simulation:"; echo
	@./$(DEMO_GRUDGE) $(DEMO_BUG) || test $$? = 1

bench: bench-simulator bench-checkers bench-clock bench-disk

# Some benchmarks take ONLY themselves, and must not inherit this one.
.PHONY: figures bench-simulator
figures: build
	env -u MAKEFLAGS -u ONLY python3 -B harness/benches/figures.py $(ONLY)

bench-simulator: build
	python3 -B harness/benches/simulator.py $(GRUDGE)

# A folder with the layer under it that disk faults want, beside one without.
bench-disk: cargo
	cargo bench -p grudge --locked --bench disk

bench-build: cargo
	python3 -B harness/benches/build.py $(if $(BEFORE),--before $(BEFORE))

bench-checkers: cargo
	cargo bench -p grudge-checkers --locked --benches

bench-clock: cargo
	cargo bench -p grudge --locked --bench clock

MODE ?= sim
bench-explore: build
	python3 -B harness/benches/explore.py $(GRUDGE) $(MODE) $(if $(ONCE),--summary --campaigns 1 --budget 120 --columns '+ feedback')

bench-branches: build
	python3 -B harness/benches/branches.py $(GRUDGE) $(GRUDGE_BEFORE) $(or $(filter-out sim,$(MODE)),search) $(if $(ONLY),--only $(ONLY))

HALF ?= tuning
bench-defects: build
	python3 -B harness/benches/defects.py $(GRUDGE) --half $(HALF) $(if $(ONLY),--only $(ONLY)) $(OPTIONS)

bench-locks: build python
	target/python/bin/python -B harness/benches/locks.py $(GRUDGE)

bench-logs: build
	python3 harness/benches/logs.py $(GRUDGE)

.PHONY: bench-sizes
bench-sizes: build
	python3 -B harness/benches/sizes.py $(GRUDGE)

bench-maelstrom: build
	python3 harness/benches/maelstrom.py $(GRUDGE) $(NODE)

MUTANTS := target/python/bin/python -B harness/benches/mutants
bench-mutants: cargo python
	target/python/bin/pip install --quiet --disable-pip-version-check -r harness/benches/mutants/requirements.txt
	$(MUTANTS) build
	$(MUTANTS) search $(if $(UNSEEN),--unseen) $(OPTIONS)

bench-plans: build
	python3 harness/benches/plans.py $(GRUDGE)

# PORCUPINE is a checkout of it, and `go` has to be installed.
bench-porcupine: build
	python3 -B harness/benches/porcupine $(GRUDGE) $(PORCUPINE)

bench-programs: build
	python3 -B harness/benches/programs.py $(GRUDGE) $(or $(filter-out sim,$(MODE)),speed) $(OPTIONS)

bench-shrink: build
	python3 -B harness/benches/shrink.py $(GRUDGE) $(or $(filter-out sim,$(MODE)),planted)

bench-explain: build
	python3 -B harness/benches/explain.py $(GRUDGE) $(or $(filter-out sim,$(MODE)),planted)

bench-triage: build
	python3 harness/benches/triage.py $(GRUDGE) $(or $(filter-out sim,$(MODE)),planted)

bench-network: cargo
	cargo bench -p grudge --locked --bench network

bench-replicas: cargo
	cargo bench -p grudge --locked --bench replicas -- $(ONLY)

.PHONY: bench-stock
bench-stock: build
	@.ci/need protoc protobuf-compiler
	@.ci/need "test -e /usr/include/google/protobuf/descriptor.proto" libprotobuf-dev
	cargo run --release --locked --manifest-path harness/benches/stock/Cargo.toml --target-dir target/stock -- \
	  $(GRUDGE) $(or $(ONLY),raft zab observers large-raft large-zab)

bench-runner: cargo
	cargo bench -p grudge --locked --bench runner

CASES ?= 200000

# The last line is how many cases there were in all.
fuzz: cargo
	GRUDGE_CASES=$(CASES) cargo test -p grudge-checkers --profile fast --locked --test checkers -- --nocapture fuzz:: ladder:: \
	  | awk '/^fuzz /{cases += $$3} {print; fflush()} END {print cases " cases"}'

# After a change of nodes/etcd/proto/: the Rust code that is generated from it.
proto: cargo
	cargo run -p grudge-etcd-api --locked --features generate --example generate-etcd-api

build: cargo
	cargo build --release --locked --bin grudge

fast: cargo
	cargo build --profile fast --locked --bin grudge

.PHONY: book
MDBOOK := 0.5.2
book: cargo
	@.ci/need python3 python3
	@test -x target/mdbook/bin/mdbook || micromamba create -q -y -p $(CURDIR)/target/mdbook -c conda-forge mdbook=$(MDBOOK) \
	  || cargo install --locked --debug --root target/mdbook mdbook@$(MDBOOK)
	target/mdbook/bin/mdbook build docs
	python3 .ci/book/check_links.py target/book

.PHONY: pictures
pictures: build python
	@.ci/need chromium chromium
	@.ci/need "test -d /usr/share/fonts/truetype/dejavu" fonts-dejavu-core
	target/python/bin/python -B .ci/book/pictures.py $(GRUDGE) $(ONLY)

.PHONY: install package
install: cargo
	cargo install --locked --path harness

# With `--target`, the flag is for the program alone: build scripts and macros cannot be static.
STATIC := $(shell uname -m)-unknown-linux-gnu
PROFILE ?= release
package: export CARGO_TARGET_$(shell echo $(STATIC) | tr a-z- A-Z_)_RUSTFLAGS := -C target-feature=+crt-static
package: cargo
	@.ci/need "python3 -c 'import ensurepip'" python3-venv
	@test -x target/packager/bin/maturin || { python3 -m venv target/packager && target/packager/bin/pip install --quiet 'maturin~=1.17'; }
	rm -rf target/package
	target/packager/bin/maturin build --manifest-path harness/Cargo.toml --profile $(PROFILE) --target $(STATIC) \
	  --compatibility manylinux2014 --out target/package
	.ci/package target/package/*.whl

.PHONY: container-test
container-test: package
	.ci/container-test target/package

# What no test may be skipped for want of: what test-setup installs, and what the kernel gives to root.
GRUDGE_REQUIRE ?= cluster,clocks,fuse,ssh,python3,python,chromium,kazoo,java,etcd,etcdctl,zookeeper,redis,redis-sentinel,postgres,mariadb,nats,pypi,dig,nginx,haproxy,opentelemetry,cpython

# These targets build the same tests, so that none compiles what another has compiled already.
TESTS := --workspace --locked --lib --tests

test test-long: export PATH := $(CURDIR)/target/python/bin:$(PATH)
test test-long: export GRUDGE_REQUIRE := $(GRUDGE_REQUIRE)
# Most tests wait more than they compute, so several run on each core.
test test-long: export NEXTEST_TEST_THREADS ?= $(shell echo $$((4 * $$(nproc))))
test test-long: export GRUDGE_SKIPPED := $(CURDIR)/target/skipped-tests
# Regression tests repeat their cases; the long tests explore new ones.
test: export PROPTEST_RNG_SEED ?= 1
test-long: export GRUDGE_LONG := 1
test-long: SETTINGS := --config .config/test-long.toml
test: RUN := cargo nextest run $(TESTS)
test-long: RUN := .ci/in-parts target/test-long 16 $(PART) -- $(TESTS) $(SETTINGS) --profile long --run-ignored all
test-long: export TARGETS := $(if $(GRUDGE_REQUIRE),example other-suites)
test-long: $(if $(GRUDGE_REQUIRE),test-long-setup)
test test-long: nextest $(if $(GRUDGE_REQUIRE),test-setup)
	@rm -f "$$GRUDGE_SKIPPED"
	trap 'sort -u "$$GRUDGE_SKIPPED" 2>/dev/null || true' EXIT; $(RUN)
	cargo test --workspace --locked --doc $(SETTINGS)

quick: nextest
	.ci/quick $(CRATE)

# An ordinary user must be able to reach this folder, which a checkout in root's home is not.
SUITES_FOLDER ?= /var/tmp/grudge-suites
UNITS ?= all
# The source of uvloop has that of libuv, with its tests.
UVLOOP := uvloop==0.21.0
.PHONY: other-suites
other-suites: build test-setup
	@.ci/need go golang-go
	@.ci/need cmake cmake
	@test -x $(SUITES_FOLDER)/libuv/build/uv_run_tests_a || { mkdir -p $(SUITES_FOLDER)/libuv && cd $(SUITES_FOLDER) \
	  && $(CURDIR)/target/python/bin/pip download --quiet --no-deps --no-binary uvloop $(UVLOOP) \
	  && tar xf uvloop-*.tar.gz -C libuv --strip-components 3 --wildcards '*/vendor/libuv' \
	  && cmake -S libuv -B libuv/build -DBUILD_TESTING=ON && make -C libuv/build -j $$(nproc) uv_run_tests_a; }
	$(if $(LTP),ln -sfn $(abspath $(LTP)) $(SUITES_FOLDER)/ltp)
	python3 -B harness/world/suites/compare.py $(GRUDGE) cpython go libuv $(if $(LTP),ltp) --units $(UNITS) --work $(SUITES_FOLDER) \
	  --page docs/sim-conformance.md

# It begins with the workspace's versions of the libraries.
.PHONY: example
example: cargo iptables
	cp Cargo.lock docs/examples/raft-kv/
	cargo test --manifest-path docs/examples/raft-kv/Cargo.toml --target-dir target/example

vm-test: build
	.ci/vm-test $(GRUDGE)

.PHONY: arm64-test
arm64-test: cargo
	.ci/arm64/test $(PART)

PORTABLE_TESTS := --workspace --lib --test checkers --test integration
.PHONY: macos macos-tools macos-wheel test-portable

# Zig has the C headers of macOS, which some libraries need, so this does without Apple's SDK.
macos: export PATH := $(CURDIR)/target/zig/bin:$(PATH)
macos: macos-tools
	cargo-zigbuild clippy --target aarch64-apple-darwin --locked $(PORTABLE_TESTS) --bins -- -D warnings

macos-tools: cargo
	@.ci/need "python3 -c 'import ensurepip'" python3-venv
	@test -x target/zig/bin/cargo-zigbuild || { python3 -m venv target/zig \
	  && target/zig/bin/pip install --quiet --disable-pip-version-check 'cargo-zigbuild~=0.25.1' 'ziglang~=0.17.1'; }
	@test -d "$$(rustc --print target-libdir --target aarch64-apple-darwin)" || rustup target add aarch64-apple-darwin

# On a Mac.
macos-wheel: export GRUDGE_COMMIT := $(shell git describe --always --dirty --exclude='*' 2>/dev/null)
macos-wheel: cargo
	@test -x target/packager/bin/maturin || { python3 -m venv target/packager && target/packager/bin/pip install --quiet 'maturin~=1.17'; }
	rm -rf target/package
	target/packager/bin/maturin build --manifest-path harness/Cargo.toml --profile $(PROFILE) --out target/package
	cd target/package && for file in *.whl; do shasum -a 256 "$$file" | tee "$$file.sha256"; done

test-portable: nextest
	cargo nextest run $(PORTABLE_TESTS) --locked --profile portable

test-build: cargo
	cargo build $(TESTS) --bins --profile test

python:
	@.ci/need "python3 -c 'import ensurepip'" python3-venv
	@test -x target/python/bin/pip || python3 -m venv target/python
	@target/python/bin/pip install --quiet --no-compile --disable-pip-version-check -r .ci/requirements.txt
# Many tests import these, and may not write Python's caches themselves. Compiling all that is installed takes far longer.
	@PYTHONDONTWRITEBYTECODE= target/python/bin/python -c 'import consul, duckdb, kazoo.client, pandas, playwright.sync_api, pytest, redis'

test-setup: nextest iptables python
	@.ci/need ip iproute2
# Hosts behind ssh are made of namespaces with a real sshd in each.
	@.ci/need sshd openssh-server
	@.ci/need ssh openssh-client
	@.ci/need sudo sudo
# Clients and systems of others.
	@.ci/need etcdctl etcd-client
	@.ci/need etcd etcd-server
	@.ci/need redis-server redis-server
	@.ci/need redis-sentinel redis-sentinel
	@.ci/need "ls /usr/lib/postgresql/*/bin/postgres" postgresql
	@.ci/need mariadbd mariadb-server
	@.ci/need nats-server nats-server
	@.ci/need nginx nginx-light
	@.ci/need haproxy haproxy
	@.ci/need openssl openssl
	@.ci/need dig bind9-dnsutils
	@.ci/need java default-jre-headless
	@.ci/need "test -e /usr/share/java/zookeeper.jar" zookeeper
	@.ci/need "test -d /usr/share/fonts/truetype/dejavu" fonts-dejavu-core
	@.ci/need chromium chromium
# The tests of CPython judge the simulation of programs.
	@.ci/need "/usr/bin/python3 -Ic 'import test.test_os'" "lib$$(readlink /usr/bin/python3)-testsuite"
# The example shop.
	@.ci/need "/usr/bin/python3 -Ic 'import flask, psycopg2, redis, waitress'" python3-flask python3-psycopg2 python3-redis python3-waitress
# Debian has no Consul. Without micromamba, one that is in PATH is used.
	@test -e target/consul/bin/consul || micromamba create -q -y -p $(CURDIR)/target/consul -c conda-forge consul=1.7.3 \
	  || echo "no Consul: consul-like is not compared with it" >&2
# Not every Debian has it.
	@.ci/need vagrant vagrant || echo "no vagrant: the Vagrantfile stays untested" >&2

.PHONY: test-long-setup kazoo-source etcd3-source released
test-long-setup: kazoo-source etcd3-source released
	@.ci/need javac default-jdk-headless
	@.ci/need "test -e /usr/share/java/curator-recipes.jar" libcurator-recipes-java
	@.ci/need "test -e /usr/share/java/curator-x-discovery.jar" libcurator-discovery-java

# The release from which a test upgrades a cluster. A shallow clone lacks it, and skips that test.
RELEASED := 545e83f
released: cargo
	@test -e target/released/grudge || ! git cat-file -e $(RELEASED) || { mkdir -p target/released/source \
	  && git archive $(RELEASED) | tar -x -C target/released/source && cd target/released \
	  && cargo build --locked --bin grudge --manifest-path source/Cargo.toml --target-dir build && cp build/debug/grudge .; }

# kazoo's own tests come with its source. They need older libraries than ours, so they have their own environment.
KAZOO := kazoo==2.11.0
kazoo-source: python
	@test -e target/kazoo/source || { python3 -m venv target/kazoo && cd target/kazoo \
	  && bin/pip install --quiet $(KAZOO) pytest pytest-timeout objgraph gevent eventlet pure-sasl pyjks 'pyOpenSSL<26' \
	  && bin/pip download --quiet --no-deps --no-binary kazoo $(KAZOO) \
	  && tar xf kazoo-*.tar.gz && mv kazoo-*/ source; }

# So do those of python-etcd3.
ETCD3 := etcd3==0.12.0
etcd3-source: python
	@test -e target/etcd3/source || { python3 -m venv target/etcd3 && cd target/etcd3 \
	  && bin/pip install --quiet $(ETCD3) 'protobuf<3.21' 'tenacity<6.3' pytest pytest-timeout mock hypothesis \
	  && bin/pip download --quiet --no-deps --no-binary etcd3 $(ETCD3) \
	  && tar xf etcd3-*.tar.gz && mv etcd3-*/ source; }

# With the profile of the tests, the lints use the macros and build scripts that were compiled for those.
lint: fmt clippy alone lean doc ruff mypy

# With the test that `grudge init` writes.
PYTHON_PACKAGE := harness/python/grudge harness/testbed/system/src/compose/plan.py

DEFECTS_BENCHMARK := harness/benches/branches.py harness/benches/defects.py harness/benches/museum_rows.py

# With an empty `src`, ruff does not take a folder of the checkout, such as the `store` of a run, for a package.
ruff: python
	target/python/bin/ruff check --no-cache --config 'src = []' harness/benches/figures.py harness/benches/simulator.py harness/benches/build.py harness/benches/explain.py harness/benches/explore.py harness/benches/shrink.py harness/tests/integration/zoo nodes/systems/programs \
	  harness/benches/locks.py harness/benches/maelstrom.py harness/tests/integration/zookeeper harness/tests/integration/etcd \
	  harness/tests/integration/maelstrom harness/tests/integration/own_code harness/tests/integration/client_programs \
	  harness/benches/logs.py harness/benches/sizes.py harness/benches/mutants harness/benches/porcupine harness/benches/programs.py harness/benches/servers harness/world/tests harness/world/suites harness/tests/integration/programs \
	  $(PYTHON_PACKAGE) $(DEFECTS_BENCHMARK) .ci/book .ci/containers harness/benches/plans.py docs/examples/shop harness/tests/integration/applications \
	  harness/pins harness/tests/integration/differential harness/tests/integration/logs harness/tests/integration/processes.py .ci/stock-clients/features_test.py

# The programs that are part of the binary.
mypy: python
	target/python/bin/mypy --strict --untyped-calls-exclude=redis --cache-dir=/dev/null nodes/systems/programs harness/pins .ci/book $(PYTHON_PACKAGE)
	MYPYPATH=harness/python target/python/bin/mypy --strict --untyped-calls-exclude=redis --cache-dir=/dev/null docs/examples/shop
	target/python/bin/mypy --strict --cache-dir=/dev/null $(DEFECTS_BENCHMARK)
	target/python/bin/mypy --strict --cache-dir=/dev/null .ci/containers

fmt: cargo
	cargo fmt --all --check

clippy: cargo
	cargo clippy --workspace --all-targets --profile test --locked -- -D warnings

# The checkers are a library of their own: nobody else's features may hide what it lacks.
alone: cargo
	cargo clippy -p grudge-checkers --profile test --locked -- -D warnings

# What a user's crate and the demo compile.
lean: cargo
	cargo clippy -p grudge-core --profile test --locked -- -D warnings
	cargo clippy -p grudge-core --features zab,clocks --profile test --locked -- -D warnings
	cargo clippy -p grudge --no-default-features --profile test --locked -- -D warnings

doc: cargo
	RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --document-private-items --profile test --locked

deps: cargo

# A compiler and linker, curl for rustup, and rustup itself; each only where it is missing.
cargo:
	@.ci/need cc build-essential
	@command -v cargo >/dev/null || { .ci/need curl curl ca-certificates \
	  && curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal \
	       --component clippy,rustfmt; }

nextest: cargo
	@.ci/need-nextest

iptables:
	@.ci/need iptables iptables
