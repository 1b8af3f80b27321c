# The program that runs inside the cluster simulator, and `make simulate`.

SCENARIO_OBJ := $(call obj_of,$(sort $(wildcard tests/simulator/scenario/*.c)) \
                $(patsubst %,tests/crash/%.c,cluster_client cluster_leases cluster_liveness connection \
                                             event_history history ledger watchers))

$(BUILD)/scenario: $(SCENARIO_OBJ) $(LIN_OBJ) $(SUPPORT_OBJ) $(BUILD)/libmetastore.a | $(BUILD)/simulator
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -Wl,--wrap=connect -o $@ $^ -lcurl $(LIBS_supervisor) $(LIBS_common)

SEEDS ?= 1-100
.PHONY: simulate
simulate:
	@deploy/install-deps.sh test
	@$(MAKE) $(BUILDING) all $(BUILD)/scenario
	@tests/simulator/run.py $(BUILD)/scenario $(SEEDS) $(ARGS)

# Plants one bug at a time in metastore. M="GLOB..." selects mutations.
.PHONY: simulate-mutations
simulate-mutations: all $(BUILD)/scenario
	@tests/sim/mutations/run.sh --cc "$(CC) $(CPPFLAGS) $(CFLAGS) -w" --link "$(CC) $(LDFLAGS)" --libs "$(LIBS_all)" \
	    --from tests/simulator/mutations --only "$(M)" --args "$(ARGS)" --seeds $(or $(LIMIT),500) --timeout 0 \
	    --scenario $(BUILD)/scenario $(OBJ)

# Clang can keep the counters in a file that all processes map, so a killed worker loses none.
COVERAGE := $(BUILD)/coverage
COVERAGE_OBJ := $(patsubst $(BUILD)/%,$(COVERAGE)/%,$(OBJ_raftd) $(OBJ_storaged))
COVERAGE_FLAGS := -fprofile-instr-generate=$(abspath $(COVERAGE))/%c%m.profraw

$(COVERAGE)/obj/%.o: %.c $(VARIANT)
	@mkdir -p $(@D)
	$(call step,CC,$<)
	$(Q)$(CLANG) $(CPPFLAGS) $(STANDARD) -O1 -fPIE -fno-strict-aliasing -w $(COVERAGE_FLAGS) -fcoverage-mapping \
	    -mllvm -runtime-counter-relocation -MMD -MP -c -o $@ $<

$(COVERAGE)/metastore: $(COVERAGE_OBJ) $(filter-out $(OBJ_raftd) $(OBJ_storaged),$(OBJ))
	$(call step,LD,$@)
	$(Q)rm -f $(COVERAGE)/*.profraw && $(CLANG) $(LDFLAGS) $(COVERAGE_FLAGS) -o $@ $^ $(LIBS_all)

# The counts add up until the program changes. The shared file keeps the runs from repeating.
.PHONY: simulate-coverage
simulate-coverage:
	@deploy/install-deps.sh test fuzz llvm-22
	@$(MAKE) $(BUILDING) all $(BUILD)/scenario $(COVERAGE)/metastore
	@tests/simulator/run.py $(BUILD)/scenario $(SEEDS) --program $(COVERAGE)/metastore --repeat 0 $(ARGS); \
	    status=$$?; tests/simulator/coverage.sh $(COVERAGE) && exit $$status
