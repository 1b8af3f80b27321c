# The tuned program, which is built with link-time and profile-guided optimization.
#
# No two runs of a server take the same branches. The profile is therefore trained before a release
# and checked in, which keeps the packages reproducible. GCC ignores the profile of a function that
# has changed since, and optimizes it as usual. The profile is in GCC's format, so with Clang the
# tuned program is the ordinary one.
PROFILE := deploy/profile.tar.gz

.PHONY: tuned profile
ifeq ($(ZERO_INIT),)
TUNED := $(BUILD)/metastore
profile:
	$(error the profile must be trained with GCC)
else
TUNED := $(BUILD)/tuned/metastore
TUNED_OBJ := $(OBJ:$(BUILD)/%=$(BUILD)/tuned/%)
TRAINED_OBJ := $(OBJ:$(BUILD)/%=$(BUILD)/trained/%)
# Without the seed, the names of LTO's sections are random.
TUNED_FLAGS = -flto=auto -frandom-seed=$(@:$(BUILD)/%=%) -ffile-prefix-map="$$PWD"=. -fprofile-use \
              -fprofile-partial-training -fprofile-correction -w -Wno-coverage-mismatch

$(BUILD)/tuned/profile: $(PROFILE)
	$(Q)rm -rf $(@D) && mkdir -p $(@D)/obj && tar -xzf $< -C $(@D)/obj && touch $@

$(TUNED_OBJ): $(BUILD)/tuned/obj/%.o: %.c $(VARIANT) $(H2O_FETCHED) $(BUILD)/tuned/profile
	@mkdir -p $(@D)
	$(call step,CC,$< (tuned))
	$(Q)$(CC) $(CPPFLAGS) $(CFLAGS) $(TUNED_FLAGS) -MMD -MP -c -o $@ $<

$(BUILD)/tuned/obj/supervisor/worker/build_info.o: $(BUILD)/commit
$(BUILD)/tuned/obj/supervisor/worker/build_info.o: CPPFLAGS += $(if $(COMMIT),-DMS_COMMIT='"$(COMMIT)"')

$(TUNED): $(H2O_ARCHIVE) $(TUNED_OBJ)
	$(call step,LD,$@)
	+$(Q)$(CC) $(CFLAGS) $(TUNED_FLAGS) $(LDFLAGS) -o $@ $(TUNED_OBJ) $(LIBS_all)
	$(Q)deploy/check-libh2o.sh $@ $(or $(H2O_ARCHIVE),$(H2O_SHARED))

$(TRAINED_OBJ): $(BUILD)/trained/obj/%.o: %.c $(VARIANT) $(H2O_FETCHED)
	@mkdir -p $(@D)
	$(call step,CC,$< (trained))
	$(Q)$(CC) $(CPPFLAGS) $(CFLAGS) -fprofile-generate -w -MMD -MP -c -o $@ $<

$(BUILD)/trained/metastore: $(H2O_ARCHIVE) $(TRAINED_OBJ)
	$(call step,LD,$@)
	$(Q)$(CC) $(LDFLAGS) -fprofile-generate -o $@ $(TRAINED_OBJ) $(LIBS_all)

profile:
	@deploy/install-deps.sh bench
	@$(MAKE) $(BUILDING) $(BUILD)/trained/metastorectl $(BUILD)/tests/bench/grpc_load
	@find $(BUILD)/trained -name '*.gcda' -delete
	@python3 -B tests/bench/train.py $(BUILD) $(BUILD)/trained/metastore
	@cd $(BUILD)/trained/obj && find . -name '*.gcda' | LC_ALL=C sort | \
	    tar -czf $(abspath $(PROFILE)) --owner=0 --group=0 --numeric-owner --mtime=@0 --mode=644 -T -

-include $(TUNED_OBJ:.o=.d) $(TRAINED_OBJ:.o=.d)
endif

tuned: $(TUNED)ctl

$(BUILD)/%/metastorectl: $(BUILD)/%/metastore
	$(Q)ln -sf metastore $@
