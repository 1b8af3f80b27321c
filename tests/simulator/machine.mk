# Builds the simulator (machine/README.md) and its own tests. tests/tests.mk includes this file.

MACHINE := tests/simulator/machine

ifeq ($(ARCH)$(SAN),amd64)
MACHINE_SRC := $(filter-out %/shim.c %/unsupported.c,$(sort $(wildcard $(MACHINE)/*.c))) \
               $(addprefix tests/faults/,content.c image.c journal.c)
$(BUILD)/simulator: | $(BUILD)/simulator-shim.so
else
MACHINE_SRC := $(MACHINE)/unsupported.c
endif

$(BUILD)/simulator: $(call obj_of,$(MACHINE_SRC))
$(BUILD)/simulator-probes: $(call obj_of,$(sort $(wildcard $(MACHINE)/probes/*.c)))
$(BUILD)/simulator $(BUILD)/simulator-probes:
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -o $@ $^

$(BUILD)/simulator-shim.so: $(MACHINE)/shim.c
	$(call step,CC,$<)
	$(Q)$(CC) $(CPPFLAGS) -U_FORTIFY_SOURCE $(LANGUAGE) -O2 -g1 $(WARNINGS) -MMD -MP -shared -fPIC -o $@ $<
