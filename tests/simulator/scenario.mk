# The program that runs inside the cluster simulator, and `make simulate`.

SCENARIO_OBJ := $(call obj_of,$(sort $(wildcard tests/simulator/scenario/*.c)) \
                $(patsubst %,tests/crash/%.c,cluster_client cluster_leases cluster_liveness connection \
                                             event_history history ledger watchers))

$(BUILD)/scenario: $(SCENARIO_OBJ) $(LIN_OBJ) $(SUPPORT_OBJ) $(BUILD)/libmetastore.a | $(BUILD)/simulator
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^ -lcurl $(LIBS_supervisor) $(LIBS_common)

SEEDS ?= 1-100
.PHONY: simulate
simulate:
	@deploy/install-deps.sh test
	@$(MAKE) $(BUILDING) all $(BUILD)/scenario
	@tests/simulator/run.py $(BUILD)/scenario $(SEEDS) $(ARGS)
