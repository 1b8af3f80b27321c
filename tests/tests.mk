# Builds and runs the tests, the benchmarks and the fuzz targets. The Makefile includes this file.

TSAN := $(filter thread,$(SAN))
# Criterion's runner cannot start under ThreadSanitizer. With SAN=thread, only the server and the
# stress tests are instrumented. The other test binaries are built without it, in PLAIN.
PLAIN := $(if $(TSAN),build,$(BUILD))

# tests/unit/ mirrors the source tree: raftd/peer/frame_test.c tests raftd/peer/frame.c. Each test
# file becomes a Criterion binary, linked with its component and with common/.
UNIT_SRC := $(call without_rocks,$(sort $(shell find tests/unit -name '*_test.c')))
UNIT_BIN := $(patsubst tests/unit/%.c,$(BUILD)/tests/unit/%,$(UNIT_SRC))
# System tests are Criterion binaries that run the real server ($MS_BINARY).
SYSTEM_SRC := $(sort $(wildcard tests/system/*_test.c))
SYSTEM_BIN := $(patsubst tests/system/%.c,$(BUILD)/tests/system/%,$(SYSTEM_SRC))
# Stress tests and benchmarks are standalone programs.
STRESS_BIN := $(patsubst tests/stress/%.c,$(BUILD)/tests/stress/%,$(sort $(wildcard tests/stress/*.c)))
BENCH_BIN  := $(patsubst tests/bench/%.c,$(BUILD)/tests/bench/%,$(sort $(wildcard tests/bench/*.c)))
SUPPORT_OBJ := $(call obj_of,$(sort $(wildcard tests/support/*.c)))
CONFORMANCE_OBJ := $(call obj_of,$(sort $(wildcard tests/conformance/*.c)))
# tests/crash/ builds two programs: crash-test kills the workers of one node, and cluster-test
# injects faults into a whole cluster.
CRASH_SHARED_OBJ := $(call obj_of,tests/crash/connection.c)
CLUSTER_TEST_OBJ := $(CRASH_SHARED_OBJ) $(call obj_of,$(sort $(wildcard tests/crash/cluster_*.c)) tests/crash/history.c tests/crash/watchers.c tests/crash/event_history.c)
CRASH_OBJ := $(filter-out $(CLUSTER_TEST_OBJ),$(call obj_of,$(sort $(wildcard tests/crash/*.c)))) $(CRASH_SHARED_OBJ)
LIBS_system := -lcriterion -lcurl -lnghttp2 -ljansson -lsystemd -lssl -lcrypto

# Every object except the program's main(), for tests that use more than one component.
$(BUILD)/libmetastore.a: $(filter-out $(BUILD)/obj/supervisor/main.o,$(OBJ))
$(patsubst %,$(BUILD)/lib%.a,metastore $(COMPONENTS)):
	$(call step,AR,$@)
	$(Q)rm -f $@ && $(AR) rcs $@ $^

# The other C files directly in tests/unit/<component>/ are helpers, linked into each of its tests.
unit_helpers = $(call obj_of,$(filter-out %_test.c,$(sort $(wildcard tests/unit/$(1)/*.c))))

# Each test file is a program of its own, because many replace a function of a library. Linking only
# the needed members of an archive takes half as long as linking the whole component.
define unit_rule
$(BUILD)/lib$(1).a: $$(LIBOBJ_$(1))
$(BUILD)/tests/unit/$(1)/%: $(BUILD)/obj/tests/unit/$(1)/%.o $$(call unit_helpers,$(1)) $(BUILD)/lib$(1).a \
                            $(BUILD)/libcommon.a
	@mkdir -p $$(@D)
	$$(call step,LD,$$@)
	$$(Q)$$(CC) $$(LDFLAGS) -o $$@ $$^ -lcriterion $$(LIBS_$(1)) $$(LIBS_common)
endef
$(foreach component,$(COMPONENTS),$(eval $(call unit_rule,$(component))))

$(BUILD)/tests/system/%: $(BUILD)/obj/tests/system/%.o $(SUPPORT_OBJ) $(BUILD)/libcommon.a
	@mkdir -p $(@D)
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS_system) $(LIBS_common)

# sandbox_test loads this library into the workers.
$(BUILD)/tests/system/sandbox_test: | $(BUILD)/tests/system/escape_probe.so
$(BUILD)/tests/system/escape_probe.so: tests/system/escape_probe.h

# Libraries that tests load with LD_PRELOAD.
$(BUILD)/tests/%.so: tests/%.c
	@mkdir -p $(@D)
	$(call step,CC,$<)
	$(Q)$(CC) $(CPPFLAGS) $(LANGUAGE) $(WARNINGS) -shared -fPIC -o $@ $<

$(BUILD)/tests/stress/%: $(BUILD)/obj/tests/stress/%.o $(BUILD)/libmetastore.a
	@mkdir -p $(@D)
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS_all)

$(BUILD)/tests/bench/%: $(BUILD)/obj/tests/bench/%.o $(BUILD)/libmetastore.a
	@mkdir -p $(@D)
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS_all)

# The linearizability checker, which the simulation and cluster-test use, and its own tests.
LIN_OBJ := $(call obj_of,$(filter-out %_test.c,$(sort $(wildcard tests/sim/linearizability*.c))))
LIN_TEST := $(patsubst tests/%.c,$(BUILD)/tests/%,$(sort $(wildcard tests/sim/linearizability*_test.c)))

$(BUILD)/tests/sim/%: $(BUILD)/obj/tests/sim/%.o $(LIN_OBJ) $(LIBOBJ_common)
	@mkdir -p $(@D)
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ -lcriterion $(LIBS_common)

$(BUILD)/cluster-test: $(CLUSTER_TEST_OBJ) $(LIN_OBJ) $(SUPPORT_OBJ) $(BUILD)/libmetastore.a
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ -lcurl -ljansson $(LIBS_common)

# Emulates the links between data centers. It is always optimized, because it handles every packet.
$(BUILD)/obj/tests/zones/link_emulator.o: CFLAGS += -O2
$(BUILD)/link-emulator: $(BUILD)/obj/tests/zones/link_emulator.o
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^

ZONES_OBJ := $(call obj_of,$(filter-out %/link_emulator.c,$(sort $(wildcard tests/zones/*.c)))) \
             $(CRASH_SHARED_OBJ) $(call obj_of,$(addprefix tests/crash/,cluster_client.c history.c))
$(BUILD)/zones-test: $(ZONES_OBJ) $(LIN_OBJ) $(SUPPORT_OBJ) $(LIBOBJ_common) | $(BUILD)/link-emulator
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ -lcurl -ljansson $(LIBS_common)

$(BUILD)/crash-test: $(CRASH_OBJ) $(SUPPORT_OBJ) $(LIBOBJ_common)
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ -lcurl -ljansson $(LIBS_common)

$(BUILD)/raft-conformance: $(CONFORMANCE_OBJ) $(filter $(BUILD)/obj/raftd/core/%,$(OBJ_raftd)) \
                           $(LIBOBJ_common)
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS_common)

# The simulation runs whole clusters of the Raft core with simulated disks, clocks and network.
SIM_OBJ := $(call obj_of,$(filter-out %_test.c,$(sort $(wildcard tests/sim/*.c))) raftd/leader/policy.c)

$(BUILD)/sim: $(SIM_OBJ) $(filter $(BUILD)/obj/raftd/core/%,$(OBJ_raftd)) $(LIBOBJ_common)
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ $(LIBS_common)

# tests/faults/ injects power failures, kills, and failing system calls and allocations into the
# storage code. It does so by intercepting libc's allocation and file functions.
FAULTS_OBJ := $(call obj_of,$(sort $(wildcard tests/faults/*.c)))
FAULTS_WRAP := $(patsubst %,-Wl$(comma)--wrap=%,malloc calloc realloc reallocarray posix_memalign strdup free \
                 rocks_close wal_segment_bytes_for)

# The interceptors must not be instrumented: the sanitizers call libc before they are initialized.
$(call obj_of,$(wildcard tests/faults/layer*.c) tests/faults/heap.c): CFLAGS += $(if $(SAN),-fno-sanitize=all)

$(BUILD)/faults: $(FAULTS_OBJ) $(BUILD)/libmetastore.a
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -rdynamic $(FAULTS_WRAP) -o $@ $^ $(LIBS_all)

include tests/simulator/machine.mk

# Environment of the tests. Sanitizer reports go to files, because a test can pass even though a
# child process reported an error. Any report fails the run. The sanitizers' signal handlers are
# disabled, because tests send crash signals to workers and expect the default action.
REPORTS := $(BUILD)/reports
export MS_BINARY = $(abspath $(BUILD)/metastore)
export MS_CTL = $(abspath $(BUILD)/metastorectl)
export ASAN_OPTIONS = log_path=$(abspath $(REPORTS))/asan:exitcode=70:handle_segv=0:handle_sigbus=0:handle_abort=0:detect_stack_use_after_return=1
export UBSAN_OPTIONS = log_path=$(abspath $(REPORTS))/ubsan:print_stacktrace=1
export TSAN_OPTIONS = log_path=$(abspath $(REPORTS))/tsan:second_deadlock_stack=1:handle_segv=0:handle_sigbus=0:handle_abort=0:suppressions=$(abspath tests/support/tsan.supp)
export LSAN_OPTIONS = suppressions=$(abspath tests/support/lsan.supp):print_suppressions=0

# tests/run.py reads these to choose the test plan.
export BUILD SAN

ON_ROCKS := --storage rocksdb --raft-log rocksdb
SOAK_SECONDS ?= 3600

# Debian's etcd and etcdctl, which the compatibility tests find on the PATH.
ETCD_DIR := build/etcd
export PATH := $(abspath $(ETCD_DIR)):$(PATH)

.PHONY: etcd
etcd: | $(ETCD_DIR)
$(ETCD_DIR):
	@tests/support/fetch-etcd.sh $@

.PHONY: test tests test-all test-one deps run crash bench fuzz lint check format install deb clean

# The sub-make sees whether the distribution's libh2o has just been installed.
deps:
	@deploy/install-deps.sh build
	@$(MAKE) $(BUILDING) libh2o-source

.PHONY: libh2o-source
libh2o-source: $(H2O_FETCHED)

# Builds in a sub-make, because pkg-config returns the library flags only after `deps` has run.
run:
	@deploy/install-deps.sh build
	@test -x $(BUILD)/metastore || echo "building $(words $(SRC)) files on $$(nproc) cores (up to two minutes on two cores)"
	@start=$$(date +%s); $(MAKE) $(BUILDING) all && echo "built in $$(($$(date +%s) - start)) s; starting a node (press Ctrl-C to stop it)"
	@exec $(BUILD)/metastore

# tests/tiers.ini defines the tiers. `make --assume-old=test test-all` runs only the second.
test-all: test
test test-all:
	@deploy/install-deps.sh test
	@tests/run.py --tier $@

ifdef TSAN
tests: $(BUILD)/metastore $(BUILD)/metastorectl $(BUILD)/compat/etcd $(STRESS_BIN)
	@$(MAKE) --no-print-directory SAN= BUILD=$(PLAIN) tests
else
tests: all $(UNIT_BIN) $(LIN_TEST) $(SYSTEM_BIN) $(STRESS_BIN) $(BUILD)/raft-conformance $(BUILD)/sim $(BUILD)/faults $(BUILD)/crash-test $(BUILD)/cluster-test
endif

test-one:
	@tests/run.py --only '$(T)'

# Runs real clients for LIFETIMES_SECONDS while every lifetime is a few seconds.
LIFETIMES_SECONDS ?= 180
.PHONY: test-lifetimes
test-lifetimes:
	@deploy/install-deps.sh test golang-go golang-etcd-server-dev
	@$(MAKE) $(BUILDING) all etcd $(BUILD)/patroni $(BUILD)/tests/lifetimes/go_client
	@tests/lifetimes/run.py $(LIFETIMES_SECONDS) $(BUILD)/patroni $(BUILD)/tests/lifetimes/go_client

# Takes over from an etcd that holds DATA_MB of data. T selects round numbers, debian (Debian's own
# etcd), auth, patroni, patroni-auth or one of TAKEOVER_PAGES. ENGINE selects the storage engine
# instead of a random one.
TAKEOVER_PAGES := systemd kubeadm
ROUNDS ?= 20
DATA_MB ?= 1
CASES ?= 54
.PHONY: test-takeover
test-takeover:
	@deploy/install-deps.sh test golang-go golang-etcd-server-dev curl iproute2
	@$(MAKE) $(BUILDING) all etcd $(REFERENCE_DIR) $(BUILD)/patroni $(BUILD)/tests/takeover/workload
ifneq ($(filter-out generated $(TAKEOVER_PAGES),$(or $(T),all)),)
	@tests/takeover/run.py --etcd $(REFERENCE_DIR)/etcd --workload $(BUILD)/tests/takeover/workload \
	    --patroni $(BUILD)/patroni --rounds $(ROUNDS) --data-mb $(DATA_MB) $(ENGINE:%=--engine %) \
	    $(filter-out generated $(TAKEOVER_PAGES),$(T))
endif
ifneq ($(filter generated,$(or $(T),generated)),)
	@tests/takeover/generated.py --etcd etcd --etcd $(REFERENCE_DIR)/etcd --cases $(CASES) $(CASE)
endif
ifneq ($(filter $(TAKEOVER_PAGES),$(or $(T),$(TAKEOVER_PAGES))),)
	@tests/takeover/guides.sh $(BUILD) $(REFERENCE_DIR) $(filter $(TAKEOVER_PAGES),$(T))
endif

# Installing these packages would start services.
$(BUILD)/patroni:
	@deploy/unpack-packages.sh --depends '^(python3-|postgresql-|lib)' $@ python3-etcd patroni postgresql

# Debian 13 has etcd 3.5, whose client has another import path.
GO_ETCD := /usr/share/gocode/src/go.etcd.io/etcd
$(BUILD)/tests/ctl/resend_client $(BUILD)/tests/ctl/guards_client $(BUILD)/tests/lifetimes/go_client $(BUILD)/tests/takeover/workload: $(BUILD)/%: %.go
	@mkdir -p $(@D)
	$(call step,GO,$<)
	$(Q)sed '$(if $(wildcard $(GO_ETCD)/client/v3),s|etcd/clientv3|etcd/client/v3|)' $< >$@.go
	$(Q)GO111MODULE=off GOFLAGS= GOPATH=/usr/share/gocode GOCACHE=$(abspath $(BUILD))/go-cache /usr/bin/go build -o $@ $@.go

# Runs the slow tests of backups, standbys, automatic membership, authentication and client retries.
# T selects tests by name. Root mounts file systems for them in a private namespace.
.PHONY: test-slow
test-slow: deps
	@deploy/install-deps.sh test golang-go golang-etcd-server-dev
	@$(MAKE) $(BUILDING) all etcd $(BUILD)/tests/ctl/resend_client $(BUILD)/tests/ctl/guards_client
	@if unshare -m true 2>/dev/null; then set -- env MS_TEST_MOUNTS=1 unshare -m; fi && \
	    "$$@" python3 -B -m unittest discover -v -s tests/ctl -p '*_slow.py' $(if $(T),-k '$(T)')

# Runs backups, archiving and restores against the servers in S3. T selects tests by name.
S3 ?= minio seaweedfs rclone
.PHONY: test-backup
test-backup:
	@deploy/install-deps.sh build python3 openssl tzdata
	@$(MAKE) $(BUILDING) all etcd
	@tests/backup/run.sh '$(or $(T),test)' $(S3)

# Compares the meaning of AWS's settings with botocore, on AWS_CASES configurations that SEED generates.
.PHONY: test-aws
test-aws:
	@deploy/install-deps.sh build openssl
	@$(MAKE) $(BUILDING) all
	@tests/aws/run.sh $(abspath $(BUILD))/metastorectl $(or $(AWS_CASES),2000) $(or $(SEED),1)

# Runs test-backup on other platforms, against the first of the servers.
BACKUP_PLATFORMS := $(addprefix test-backup-,trixie tarball image)
.PHONY: $(BACKUP_PLATFORMS) backup-packages
$(BACKUP_PLATFORMS): test-backup-%:
	@tests/backup/platform.sh $* $(DIST) '$(or $(T),test)' $(firstword $(S3))
test-backup-tarball test-backup-image: backup-packages
backup-packages:
	@deploy/install-deps.sh dist openssl skopeo
	@$(MAKE) $(BUILDING) etcd dist-arch

# Runs clusters across emulated data centers. T selects one scenario; T=latency prints tables.
ZONES_SECONDS ?= 600
.PHONY: test-zones
test-zones:
	@deploy/install-deps.sh test
	@$(MAKE) $(BUILDING) all $(BUILD)/zones-test
	@$(BUILD)/zones-test --seconds $(ZONES_SECONDS) $(T)

# Runs three nodes on emulated slow and distant links. T selects tests by name.
.PHONY: test-links
test-links:
	@$(MAKE) $(BUILDING) all $(BUILD)/link-emulator
	@if unshare --net --map-root-user true 2>/dev/null; then \
	    unshare --net --map-root-user python3 -B -m unittest discover -v -s tests/ctl \
	        -p slow_network.py $(if $(T),-k '$(T)'); \
	else echo "SKIP: cannot create a network namespace"; fi

# Runs one scenario on many file systems and networks, beside etcd. T selects rows by parts of their names.
.PHONY: test-surroundings
test-surroundings:
	@[ "$$(id -u)" = 0 ] || { echo "test-surroundings needs root, to mount file systems" >&2; exit 1; }
	@deploy/install-deps.sh build python3 curl iproute2 btrfs-progs xfsprogs bindfs fuse3 nginx-light haproxy
	@$(MAKE) $(BUILDING) all $(REFERENCE_DIR) $(BUILD)/link-emulator
	@rclone=$$(tests/backup/server.sh rclone) && RCLONE=$$rclone PATH=$(abspath $(REFERENCE_DIR)):$$PATH \
	    python3 -B tests/surroundings/run.py $(abspath $(BUILD))/metastore --rows '$(T)'

# Runs real Kubernetes components on each storage engine. T selects scenarios.
.PHONY: test-kubernetes
test-kubernetes:
	@deploy/install-deps.sh build curl iproute2 openssl socat
	@$(MAKE) $(BUILDING) all etcd $(REFERENCE_DIR)
	@ETCD=$(abspath $(REFERENCE_DIR))/etcd \
	    tests/kubernetes/run.sh $(BUILD) "memory $(if $(filter 1,$(ROCKSDB)),rocksdb)" $(T)

# Checks the alert rules and the dashboard. Debian 13 has promtool in a package of its own.
.PHONY: test-monitoring
test-monitoring:
	@deploy/install-deps.sh build python3
	@$(MAKE) $(BUILDING) all build/prometheus
	@PATH="$(abspath build/prometheus)/usr/bin:$$PATH" PYTHONPATH=tests/ctl \
	    python3 -B -m unittest discover -v -s tests/monitoring -p '*_test.py'
build/prometheus:
	@deploy/unpack-packages.sh $@ prometheus 'promtool?'

# Runs the Helm chart and the Compose file from the container image. T selects scenarios.
.PHONY: test-chart
test-chart:
	@deploy/install-deps.sh image iproute2 openssl runc skopeo golang-github-containers-common
	@$(MAKE) $(BUILDING) all image-run
	@tests/packaging/chart/run.sh $(BUILD) "memory $(if $(filter 1,$(ROCKSDB)),rocksdb)" $(T)

# Runs the commands of README.md and the tutorial verbatim in a minimal Debian 12 and 13. T selects one release.
.PHONY: test-readme
test-readme:
	@tests/packaging/readme/run.sh $(or $(T),bookworm trixie)

# Runs the optimized arm64 build under QEMU. T selects tests by name, as in T=16k or T=16k.test_unit_common.
.PHONY: test-arm64 arm64-programs
test-arm64:
	@deploy/install-deps.sh test qemu-system-arm cpio kmod e2fsprogs
	@$(MAKE) $(BUILDING) all build/arm64-guest/root build/arm64-guest/kernels
	@$(MAKE) $(BUILDING) $(call for_arch,arm64) arm64-programs
	@GUEST_BUILD=$(call build_for,arm64) GUEST_FILES=build/arm64-guest PYTHONPATH=tests/ctl \
	    python3 -B -m unittest discover -v -s tests/arm64 -p '*_test.py' $(T:%=-k '%')
arm64-programs: all $(UNIT_BIN) $(BUILD)/crash-test $(BUILD)/tests/system/sandbox_test
build/arm64-guest/root:
	@deploy/unpack-packages.sh --arch arm64 --depends . $@ $$(ROCKSDB=1 deploy/install-deps.sh --libraries) \
	    libcriterion-dev libc-bin busybox-static coreutils dash findutils socat tzdata
# Debian 12 has no kernel with 16 KiB pages.
build/arm64-guest/kernels:
	@deploy/unpack-packages.sh --suite trixie --arch arm64 --depends '^linux-' $@ linux-image-arm64 linux-image-arm64-16k

# herd7 is only in Debian unstable, so it runs with the libraries of that release.
.PHONY: test-ordering
test-ordering: build/herd7
	@tests/ordering/check.py build/herd7 $(TRIPLET)
build/herd7:
	@deploy/unpack-packages.sh --suite unstable --depends '^lib' $@ herdtools7

# A rolling upgrade from the previous release, which is built from the Git history unless OLD is set.
.PHONY: test-upgrade
test-upgrade: deps
	@$(MAKE) $(BUILDING) all $(BUILD)/cluster-test
	@tests/crash/upgrade.sh $(BUILD) $(ROCKSDB) $(OLD)

# Adds the data that this release writes to the sets that every later build must open.
.PHONY: freeze
freeze: all
	@python3 -B tests/ctl/frozen_write.py tests/data/frozen/$(VERSION)

# Runs the random operator over new seeds for OPERATOR_SECONDS, or once with MS_SEED.
# T=bucket takes the steps in the life of an S3 bucket.
OPERATOR_SECONDS ?= 300
.PHONY: test-operator
test-operator:
	@$(MAKE) $(BUILDING) all
ifeq ($(T),bucket)
	@minio=$$(tests/backup/server.sh minio) && S3_SERVER=minio MINIO=$$minio PYTHONPATH=tests/backup \
	    python3 -B tests/ctl/operator_bucket.py $(OPERATOR_SECONDS)
else
	@MS_LONG=1 python3 -B tests/ctl/operator_run.py $(OPERATOR_SECONDS)
endif

crash: tests
	@$(PLAIN)/crash-test --seconds 60
	@MS_LONG=1 $(PLAIN)/cluster-test --nodes 1 --seconds 60
	@MS_LONG=1 $(PLAIN)/cluster-test --nodes 3 --seconds 60
	@MS_LONG=1 $(PLAIN)/cluster-test --nodes 5 --seconds 60
	@MS_LONG=1 $(PLAIN)/cluster-test --nodes 3 --seconds 60 --read-mode lease
	@MS_LONG=1 $(PLAIN)/cluster-test --nodes 5 --seconds 60 --zones
	@old=$$(tests/support/previous-release.sh $(PLAIN)) && $(PLAIN)/cluster-test --nodes 5 --upgrade-from $$old
	@MS_TEST_API_WORKERS=3 $(PLAIN)/crash-test --seconds 60 --auth token
	@MS_LONG=1 MS_TEST_API_WORKERS=3 $(PLAIN)/cluster-test --nodes 3 --seconds 60 --auth basic
ifeq ($(ROCKSDB),1)
	@$(PLAIN)/crash-test --seconds 60 --storage rocksdb
	@MS_TEST_API_WORKERS=2 $(PLAIN)/crash-test --seconds 60 $(ON_ROCKS)
	@MS_LONG=1 $(PLAIN)/cluster-test --nodes 1 --seconds 60 --storage rocksdb
	@MS_LONG=1 $(PLAIN)/cluster-test --nodes 3 --seconds 60 --mixed
	@$(PLAIN)/crash-test --seconds 60 --storage rocksdb --auth basic
	@MS_LONG=1 $(PLAIN)/cluster-test --nodes 3 --seconds 60 --mixed --auth token
endif
	@MS_LONG=1 tests/run.py --only 'system/stall system/grpc metastorectl/api_workers'
	@$(MAKE) $(BUILDING) $(BUILD)/scenario
	@tests/simulator/run.py $(BUILD)/scenario 1-2 --failover --rounds=5 || test $$? = 77
	@$(MAKE) test-operator

# The console tests need a browser, so they are not part of `make test-all`. VIA is proxy or firefox.
.PHONY: test-console
test-console: deps
	@$(MAKE) $(BUILDING) all
	@MS_CONSOLE_VIA=$(VIA) tests/console/run.sh $(BUILD) $(T)

# Plants causes of slowness, and then runs a healthy cluster for HEALTHY_SECONDS.
HEALTHY_SECONDS ?= 60
.PHONY: test-slowness
test-slowness: deps
	@$(MAKE) $(BUILDING) all $(BUILD)/tests/bench/slow_sync
	@MS_SLOW_SYNC=$(abspath $(BUILD)/tests/bench/slow_sync) HEALTHY_SECONDS=$(HEALTHY_SECONDS) ONLY='$(T)' \
	    tests/console/run.sh $(BUILD) slowness

include tests/simulator/scenario.mk

# Runs the simulation with consecutive seeds on all cores.
.PHONY: soak
soak: $(BUILD)/sim
	@tests/sim/run.sh $(BUILD)/sim --seconds $(SOAK_SECONDS)

# The parts run one after another, because each uses all cores.
.PHONY: faults test-disk-faults test-interruptions
faults:
	@$(MAKE) --no-print-directory test-disk-faults
	@$(MAKE) --no-print-directory test-interruptions
	@$(MAKE) --no-print-directory test-corruption

test-disk-faults: $(BUILD)/faults
	@$(BUILD)/faults --effort 0 $(ARGS)

# The sweeps wait for a node to start at every point of interruption, which takes more than an hour.
test-interruptions: export MS_TEST_TIMEOUT_S ?= 14400
test-interruptions:
	@MS_LONG=1 tests/run.py --only 'interruptions certificate_table metastorectl/gate $(if $(filter 1,$(ROCKSDB)),differential)'

# Runs the corruption matrix. T is a regular expression that selects cases by name, and SAMPLE
# limits their number.
.PHONY: test-corruption
test-corruption: all $(BUILD)/tests/ctl/unreadable.so
	@python3 -B tests/ctl/corruption_matrix.py '$(T)' $(SAMPLE)

# Mutation testing: injects one bug at a time into the Raft core. The simulation must detect each.
MUTATION_SEEDS ?= 2000
mutation_run = tests/sim/mutations/run.sh --cc "$(CC) $(CPPFLAGS) $(CFLAGS)" --link "$(CC) $(LDFLAGS)" \
               --libs "$(LIBS_common)" --seeds $(MUTATION_SEEDS)
mutation_objects = $(SIM_OBJ) $(filter $(BUILD)/obj/raftd/core/%,$(OBJ_raftd)) $(LIBOBJ_common)

# Injects one bug at a time into the storage code. tests/faults must detect each.
fault_mutation_run = TMPDIR=$$(test -w /dev/shm && echo /dev/shm || echo /tmp) tests/sim/mutations/run.sh --cc "$(CC) $(CPPFLAGS) $(CFLAGS)" \
                     --link "$(CC) $(LDFLAGS) -rdynamic $(FAULTS_WRAP)" --libs "$(LIBS_all)" \
                     --from tests/faults/mutations --args "--first --effort 300 --jobs 1" --seeds 6 \
                     $(if $(filter 1,$(ROCKSDB)),,--only "$(filter-out rocks%,$(basename $(notdir $(wildcard tests/faults/mutations/*))))")

# Injects bugs that each name the unit test that must detect them. M="NAME..." selects mutations.
UNIT_MUTATIONS := $(or $(M),$(call without_rocks,$(basename $(notdir $(wildcard tests/unit/mutations/*.mutation)))))
UNIT_MUTATION_TESTS := $(sort $(shell sed -n 's/^@@ \([^ ]*\).*/\1/p' $(wildcard $(UNIT_MUTATIONS:%=tests/unit/mutations/%.mutation)) </dev/null))

.PHONY: unit-mutations
unit-mutations: $(BUILD)/libmetastore.a $(UNIT_MUTATION_TESTS:%=$(BUILD)/obj/tests/unit/%_test.o) \
                $(foreach component,$(COMPONENTS),$(call unit_helpers,$(component)))
	@tests/sim/mutations/run.sh --cc "$(CC) $(CPPFLAGS) $(LANGUAGE) $(SANFLAGS) -fPIE" \
	    --link "$(CC) $(LDFLAGS)" --libs "-lcriterion $(LIBS_all)" --from tests/unit/mutations \
	    --only "$(UNIT_MUTATIONS)" --unit $(BUILD)/obj/tests/unit $(BUILD)/libmetastore.a

.PHONY: mutations
mutations: $(BUILD)/sim $(BUILD)/faults unit-mutations
	@$(mutation_run) $(mutation_objects)
	@$(fault_mutation_run) $(FAULTS_OBJ) $(BUILD)/libmetastore.a

# The benchmark compares with the etcd of Debian unstable, unless ETCD names another program.
REFERENCE_DIR := build/etcd-reference
$(REFERENCE_DIR):
	@tests/support/fetch-etcd.sh --unstable $@

# If this program cannot be built, the parts that need it are skipped.
GO_PARTS := all light plain follower production storm threads tenants go
$(BUILD)/tests/bench/go_load: $(wildcard tests/bench/go_load/*.go)
	-@tests/bench/go_load/build.sh $@

bench:
	@deploy/install-deps.sh bench
	@$(MAKE) --no-print-directory tuned $(BENCH_BIN) $(if $(ETCD),,$(REFERENCE_DIR)) \
	    $(if $(strip $(foreach part,$(GO_PARTS),$(findstring $(part),$(or $(PARTS),go)))),$(BUILD)/tests/bench/go_load)
	@tests/bench/bench.sh $(BUILD) --program $(TUNED) $(if $(PARTS),--parts $(PARTS)) $(BENCH_FLAGS)

.PHONY: bench-scale
bench-scale:
	@deploy/install-deps.sh bench
	@$(MAKE) --no-print-directory tuned $(BUILD)/tests/bench/scale_client $(REFERENCE_DIR)
	@python3 -B tests/bench/scale.py --build $(BUILD) --program $(TUNED) $(if $(SIZES),--sizes $(SIZES)) \
	    $(if $(PARTS),--parts $(PARTS)) $(SCALE_ARGS)

.PHONY: budget budget-record
budget budget-record:
	$(if $(SAN)$(DEBUG)$(CROSS),$(error the budget applies to the default build; omit SAN, DEBUG and ARCH))
	@deploy/install-deps.sh budget
	@$(MAKE) $(BUILDING) $(if $(PROGRAM),,all) $(BUILD)/tests/budget/preload.so
	@tests/budget/budget.py $(or $(PROGRAM),$(BUILD)/metastore) --preload $(BUILD)/tests/budget/preload.so \
	    --profiles $(BUILD)/budget $(if $(filter 0,$(ROCKSDB)),--engine memory) \
	    $(if $(filter budget-record,$@),--write) $(ARGS)

# ---- fuzzing ---------------------------------------------------------------------------------

FUZZ_BUILD := $(BUILD)-fuzz
FUZZ_SRC := $(call without_rocks,$(sort $(wildcard tests/fuzz/*_fuzz.c)))
FUZZ_BIN := $(patsubst tests/fuzz/%.c,$(FUZZ_BUILD)/%,$(FUZZ_SRC))
FUZZ_OBJ := $(patsubst %.c,$(FUZZ_BUILD)/obj/%.o,$(filter-out supervisor/main.c,$(SRC)))
FUZZ_FLAGS := $(STANDARD) -O1 -g -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all

$(FUZZ_BUILD)/obj/%.o: %.c
	@mkdir -p $(@D)
	$(call step,CC,$<)
	$(Q)$(CLANG) $(CPPFLAGS) $(FUZZ_FLAGS) -MMD -MP -c -o $@ $<
$(FUZZ_BUILD)/libmetastore.a: $(FUZZ_OBJ)
	$(call step,AR,$@)
	$(Q)rm -f $@ && $(AR) rcs $@ $^
$(FUZZ_BUILD)/%_fuzz: $(FUZZ_BUILD)/obj/tests/fuzz/%_fuzz.o $(FUZZ_BUILD)/libmetastore.a
	$(call step,LD,$@)
	$(Q)$(CLANG) $(FUZZ_FLAGS) -fsanitize=fuzzer -o $@ $^ $(LIBS_all)
# This target uses a unit test fixture, which calls Criterion's assertions.
$(FUZZ_BUILD)/streams_fuzz: LIBS_all += -lcriterion
$(FUZZ_BUILD)/backup_fuzz: LIBS_all += -Wl,--wrap=s3_http_send,--wrap=fetch_header,--wrap=fetch_is_whole

fuzz:
	@deploy/install-deps.sh fuzz
	@$(MAKE) --no-print-directory fuzz-run

.PHONY: fuzz-run
fuzz-run: $(FUZZ_BIN)
	@tests/fuzz/run.sh $(FUZZ_SECONDS) $(FUZZ_BUILD) $(FUZZ_BIN)
