/*
 * Finds sessions by client id in a sorted array.
 */
#include <assert.h>

#include "storaged/state_machine/sessions_private.h"

/*
 * Returns the array index of the client's session, or the array index at which to insert that
 * session.
 */
static size_t position_of(const struct sessions *sessions, uint64_t client_id)
{
    size_t low = 0;
    size_t high = sessions->count;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (sessions->list[middle]->client_id < client_id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct session *sessions_get(const struct sessions *sessions, uint64_t client_id)
{
    size_t position = position_of(sessions, client_id);

    if (position == sessions->count || sessions->list[position]->client_id != client_id) {
        return NULL;
    }
    return sessions->list[position];
}

void sessions_insert(struct sessions *sessions, struct session *session)
{
    size_t position = position_of(sessions, session->client_id);

    assert(sessions->count < SESSIONS_MAX);
    for (size_t i = sessions->count; i > position; i--) {
        sessions->list[i] = sessions->list[i - 1];
    }
    sessions->list[position] = session;
    sessions->count++;
}
