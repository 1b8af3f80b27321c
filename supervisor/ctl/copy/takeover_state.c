#include "supervisor/ctl/copy/takeover_state.h"

#include <string.h>

int takeover_advise(int status, const char *advice, struct ms_err *err)
{
    const struct ms_err why = *err;

    return ms_err_set(err, status == MS_EPEER ? MS_EBUSY : status, 0, "%s; %s",
                      status == MS_EPEER ? "another command has replaced this takeover" : why.text,
                      advice);
}

bool takeover_has_word(const struct takeover *takeover, const char *word)
{
    return (takeover->sink->position.flags & MS_STANDBY_FENCING) != 0 &&
           strstr(takeover->sink->position.note, word) != NULL;
}

void takeover_set_word(struct takeover *takeover, const char *word, bool is_set)
{
    char *note = takeover->sink->position.note;
    char *found = strstr(note, word);

    if (found == NULL && is_set) {
        (void)strncat(note, word, MS_STANDBY_NOTE_BYTES_MAX - strlen(note));
    } else if (found != NULL && !is_set) {
        memmove(found, found + strlen(word), strlen(found) - strlen(word) + 1);
    }
}

int takeover_store_step(struct takeover *takeover, uint32_t flags, struct ms_err *err)
{
    struct ms_standby_position *position = &takeover->sink->position;

    position->flags =
        (position->flags & ~(uint32_t)(MS_STANDBY_FENCING | MS_STANDBY_DRAINED)) | flags;
    if (flags == 0) {
        position->note[0] = '\0';
    }
    return copy_sink_store(takeover->sink, err);
}
