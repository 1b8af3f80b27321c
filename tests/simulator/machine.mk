$(BUILD)/simulator: $(wildcard tests/simulator/machine/*.[ch])
	$(call step,CC,$@)
	$(Q)$(CC) -O2 -shared -fPIC -o $@-shim.so $(filter %/shim.c,$^)
	$(Q)$(CC) -O2 -g -I. -o $@ $(filter-out %/shim.c %.h,$^)
