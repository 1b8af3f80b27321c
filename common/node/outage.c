#include "common/node/outage.h"

#include <assert.h>

static const struct {
    const char *name;
    const char *text;
} outages[MS_OUTAGE_COUNT] = {
#define ROW(enumerator, name, description) [MS_OUTAGE_##enumerator] = {(name), (description)},
    MS_OUTAGE_LIST(ROW)
#undef ROW
};

const char *ms_outage_name(enum ms_outage outage)
{
    assert(outage < MS_OUTAGE_COUNT);
    return outages[outage].name;
}

const char *ms_outage_text(enum ms_outage outage)
{
    assert(outage < MS_OUTAGE_COUNT);
    return outages[outage].text;
}

bool ms_outage_is_local(enum ms_outage outage)
{
    return outage != MS_OUTAGE_NONE && outage != MS_OUTAGE_NO_LEADER;
}
