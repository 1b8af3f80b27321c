#include "apid/auth/passwords.h"

#include <sched.h>
#include <stdlib.h>
#include <sys/param.h>

#include "apid/auth/secret_cache.h"
#include "common/base/log.h"
#include "common/os/work_thread.h"

/*
 * The ways to group client addresses, largest group first. The groups take turns at having their
 * passwords verified; see passwords.h.
 */
enum scope {
    SCOPE_NETWORK,
    SCOPE_SUBNET,
    SCOPE_ADDRESS,
    SCOPE_COUNT
};

/* A source of login attempts: one network, subnet or client address. */
struct origin {
    struct ms_id_node node; /* node.id is the hash of the address prefix */
    size_t queue_count;
    uint64_t failures;
    uint64_t position; /* place in the round-robin order; the lowest value has waited longest */
};

/* The login attempts for one user from one address. */
struct login_queue {
    struct ms_id_node node; /* node.id is the hash of the user name and the address */
    struct origin *origins[SCOPE_COUNT];
    struct ms_queue jobs;
    struct ms_queue_node link; /* in passwords->active or passwords->idle */
    bool is_active;
    bool is_running; /* a thread is verifying one of the queue's passwords */
    uint64_t failures;
    struct ms_instant ready_at;    /* time at which the pause after a new wrong password ends */
    struct ms_instant rejected_at; /* time at which the last new wrong password is rejected */
    /* when this queue is discarded; valid only while the queue is idle */
    struct ms_instant forget_at;
};

/*
 * The key of an entry in the caches. It includes the user ID. A user gets a new ID with every
 * password change, so old entries no longer match.
 */
struct cache_key {
    /* For a wrong password, a hash of the name and the client address. Otherwise 0. */
    uint64_t source;
    uint32_t user;
    uint32_t password_bytes;
    uint8_t password[MS_PASSWORD_BYTES_MAX];
};

/* A thread that hashes and verifies passwords. */
struct hasher {
    struct passwords *passwords;
    struct ms_work_thread thread;
    struct http_watch *watch;  /* NULL until the thread has been created */
    struct password_job *job;  /* NULL if the job was canceled */
    struct login_queue *queue; /* NULL unless the job is a verification */
    /* The thread works on this copy of the job's data, because the job can be canceled at any time.
     */
    struct cache_key input;
    char hash[MS_PASSWORD_HASH_BYTES];
    int rc;
};

struct passwords {
    struct http_server *loop;
    uint32_t bcrypt_cost; /* see ms_password_hash() */
    size_t hasher_count;
    struct hasher hashers[PASSWORDS_THREADS_MAX];

    struct ms_hash_table queues;
    struct ms_hash_table origins;
    /* the login queues that have jobs; passwords_pump() removes those that have become empty */
    struct ms_queue active;
    /* all other login queues, which are empty; ordered by forget_at */
    struct ms_queue idle;
    struct ms_queue hash_jobs;
    struct ms_heap rejections; /* the delayed rejections, by their time */
    /*
     * Login queues are served round-robin by client network, by subnet and by address, in rotation.
     * This field says which of the three is used next.
     */
    enum scope turn;
    /* counter from which origin.position is assigned */
    uint64_t last_position;
    uint64_t due_ns;  /* when passwords_pump() must next look at the active queues */
    size_t auth_rows; /* the size of the auth state at the last login */
    struct secret_cache correct;
    /* a separate cache, so that guesses cannot evict correct passwords */
    struct secret_cache wrong;
};

/* ---- the caches ---- */

static void make_key(uint64_t source, uint32_t user, struct ms_bytes password,
                     struct cache_key *out)
{
    out->source = source;
    out->user = user;
    out->password_bytes = (uint32_t)password.len_bytes;
    if (password.len_bytes > 0) {
        memcpy(out->password, password.data, password.len_bytes);
    }
}

static size_t key_bytes(const struct cache_key *key)
{
    return offsetof(struct cache_key, password) + key->password_bytes;
}

static bool is_in_cache(const struct secret_cache *cache, uint64_t source, uint32_t user,
                        struct ms_bytes password)
{
    struct cache_key key;

    make_key(source, user, password, &key);
    return secret_cache_find(cache, &key, key_bytes(&key)) != NULL;
}

/* ---- login queues ---- */

static uint64_t origin_id(const struct passwords *passwords, const struct password_attempt *attempt,
                          enum scope scope)
{
    static const uint8_t v4_mapped[12] = {[10] = 0xff, [11] = 0xff};
    static const size_t v4_prefix_bytes[SCOPE_COUNT] = {14, 15, 16}; /* /16, /24 and /32 */
    static const size_t v6_prefix_bytes[SCOPE_COUNT] = {4, 6, 8};    /* /32, /48 and /64 */
    const uint8_t *address = attempt->address.bytes;
    const bool is_v4 = memcmp(address, v4_mapped, sizeof(v4_mapped)) == 0;

    return ms_hash_table_hash(&passwords->origins, address,
                              is_v4 ? v4_prefix_bytes[scope] : v6_prefix_bytes[scope]);
}

static struct origin *find_origin(const struct passwords *passwords, uint64_t id)
{
    struct ms_id_node *node = ms_hash_table_find_id(&passwords->origins, id);

    return node != NULL ? MS_CONTAINER_OF(node, struct origin, node) : NULL;
}

static struct login_queue *find_queue(const struct passwords *passwords, uint64_t id)
{
    struct ms_id_node *node = ms_hash_table_find_id(&passwords->queues, id);

    return node != NULL ? MS_CONTAINER_OF(node, struct login_queue, node) : NULL;
}

/* Returns a hash of the attempt's user name and client address. */
static uint64_t source_of(const struct passwords *passwords, const struct password_attempt *attempt)
{
    const uint64_t parts[] = {
        origin_id(passwords, attempt, SCOPE_ADDRESS),
        ms_hash_table_hash(&passwords->queues, attempt->name.data, attempt->name.len_bytes)};

    return ms_hash_table_hash(&passwords->queues, parts, sizeof(parts));
}

/*
 * Returns the ID of the queue for a login attempt. The queue might not exist yet.
 *
 * Each pair of client address and user name has its own queue, up to PASSWORDS_ADDRESS_QUEUES_MAX
 * per address. Further user names from that address share one queue. Evicting an old queue instead
 * would let an attacker reset that queue's count of failed logins.
 */
static uint64_t queue_id(const struct passwords *passwords, const struct password_attempt *attempt)
{
    const uint64_t address_id = origin_id(passwords, attempt, SCOPE_ADDRESS);
    const uint64_t own_id = source_of(passwords, attempt);
    const struct origin *origin = find_origin(passwords, address_id);

    return origin != NULL && origin->queue_count >= PASSWORDS_ADDRESS_QUEUES_MAX &&
                   find_queue(passwords, own_id) == NULL
               ? address_id
               : own_id;
}

/*
 * Increments the queue count of the origin (a network, subnet or address) with this ID. Creates the
 * origin if necessary. Returns NULL if memory is exhausted.
 */
static struct origin *join_origin(struct passwords *passwords, uint64_t id)
{
    struct origin *origin = find_origin(passwords, id);

    if (origin == NULL) {
        origin = malloc(sizeof(*origin));
        if (origin == NULL) {
            return NULL;
        }
        *origin = (struct origin){.node.id = id, .position = ++passwords->last_position};
        /* Adding cannot fail, because passwords_create() has reserved space in the table. */
        (void)ms_hash_table_add(&passwords->origins, &origin->node.link);
    }
    origin->queue_count++;
    return origin;
}

static void destroy_queue(struct passwords *passwords, struct login_queue *queue)
{
    for (size_t scope = 0; scope < SCOPE_COUNT && queue->origins[scope] != NULL; scope++) {
        struct origin *origin = queue->origins[scope];

        origin->failures -= queue->failures;
        if (--origin->queue_count == 0) {
            ms_hash_table_remove(&passwords->origins, &origin->node.link);
            free(origin);
        }
    }
    ms_hash_table_remove(&passwords->queues, &queue->node.link);
    ms_queue_remove(&queue->link);
    free(queue);
}

static int create_queue(struct passwords *passwords, const struct password_attempt *attempt,
                        uint64_t id, struct login_queue **out)
{
    struct login_queue *oldest = MS_QUEUE_FIRST(&passwords->idle, struct login_queue, link);
    struct login_queue *queue = calloc(1, sizeof(*queue));

    if (queue == NULL) {
        return MS_ENOMEM;
    }
    if (passwords->queues.count >= PASSWORDS_QUEUES_MAX && oldest != NULL) {
        destroy_queue(passwords, oldest);
    }
    queue->node.id = id;
    ms_queue_init(&queue->jobs);
    ms_queue_append(&passwords->idle, &queue->link);
    /* Adding cannot fail, because passwords_create() has reserved space in the table. */
    (void)ms_hash_table_add(&passwords->queues, &queue->node.link);
    for (enum scope scope = SCOPE_NETWORK; scope < SCOPE_COUNT; scope++) {
        queue->origins[scope] = join_origin(passwords, origin_id(passwords, attempt, scope));
        if (queue->origins[scope] == NULL) {
            destroy_queue(passwords, queue);
            return MS_ENOMEM;
        }
    }
    *out = queue;
    return MS_OK;
}

static void count_failure(struct login_queue *queue)
{
    for (size_t scope = 0; scope < SCOPE_COUNT; scope++) {
        queue->origins[scope]->failures++;
    }
    queue->failures++;
}

/* Counts an attempt that may have told the client something new. */
static void count_guess(struct login_queue *queue)
{
    count_failure(queue);
    if (queue->failures > PASSWORDS_FREE_FAILURES) {
        queue->ready_at = ms_clock_add_ms(ms_clock_now(), PASSWORDS_PAUSE_MS);
    }
}

static void complete(struct password_job *job, int rc)
{
    ms_queue_remove(&job->node);
    job->done(job, rc);
}

/* Completes a login with MS_EPERM, after any delay. is_guess is true if the password was new. */
static void reject(struct passwords *passwords, struct password_job *job, bool is_guess)
{
    struct login_queue *queue = job->queue;
    const struct ms_instant now = ms_clock_now();
    struct ms_instant due = ms_clock_add_ms(now, PASSWORDS_REJECTION_DELAY_MS);

    if (is_guess && queue->failures > PASSWORDS_FREE_FAILURES) {
        due.ns =
            MAX(due.ns, ms_clock_add_ms(queue->rejected_at, PASSWORDS_REJECTION_INTERVAL_MS).ns);
        due.ns = MIN(due.ns, ms_clock_add_ms(now, PASSWORDS_REJECTION_DELAY_MAX_MS).ns);
        queue->rejected_at = due;
    }
    job->rejection.key = due.ns;
    if (queue->failures > PASSWORDS_FREE_FAILURES &&
        ms_heap_add(&passwords->rejections, &job->rejection) == MS_OK) {
        ms_queue_remove(&job->node);
        job->queue = NULL;
    } else {
        complete(job, MS_EPERM);
    }
}

/* ---- the threads ---- */

static void run_hasher(void *ctx)
{
    struct hasher *hasher = ctx;
    const struct ms_bytes password = {hasher->input.password, hasher->input.password_bytes};
    const uint32_t bcrypt_cost = hasher->passwords->bcrypt_cost;

    hasher->rc = hasher->queue != NULL ? ms_password_verify(hasher->hash, password, bcrypt_cost)
                                       : ms_password_hash(password, bcrypt_cost, hasher->hash);
}

static void on_hasher_done(void *ctx)
{
    static const struct token_claims present; /* The caches need only their keys. */
    struct hasher *hasher = ctx;
    struct passwords *passwords = hasher->passwords;
    struct password_job *job = hasher->job;
    struct cache_key *key = &hasher->input;

    if (!ms_work_thread_collect(&hasher->thread)) {
        return;
    }
    if (hasher->queue != NULL) {
        hasher->queue->is_running = false;
        if (hasher->rc == MS_OK) {
            key->source = 0;
            secret_cache_add(&passwords->correct, key, key_bytes(key), &present,
                             passwords->auth_rows);
        } else if (hasher->rc == MS_EPERM) {
            secret_cache_add(&passwords->wrong, key, key_bytes(key), &present, 0);
            count_guess(hasher->queue);
        }
    }
    sodium_memzero(key, key_bytes(key));
    hasher->job = NULL;
    passwords->due_ns = 0;
    if (job != NULL && hasher->rc == MS_EPERM) {
        reject(passwords, job, true);
    } else if (job != NULL) {
        memcpy(job->hash, hasher->hash, sizeof(job->hash));
        complete(job, hasher->rc);
    }
}

static bool create_thread(struct hasher *hasher)
{
    struct ms_err err;

    if (ms_work_thread_init_normal_priority(&hasher->thread, run_hasher, hasher, &err) == MS_OK) {
        hasher->watch = http_watch_create(hasher->passwords->loop, hasher->thread.done_fd,
                                          on_hasher_done, hasher, &err);
    }
    if (hasher->watch == NULL) {
        ms_log_err(MS_LOG_ERROR, "cannot start a thread that hashes passwords", &err);
        ms_work_thread_fini(&hasher->thread);
        hasher->thread = (struct ms_work_thread){0};
    }
    return hasher->watch != NULL;
}

static void start(struct hasher *hasher, struct password_job *job)
{
    struct passwords *passwords = hasher->passwords;

    if (hasher->watch == NULL && !create_thread(hasher)) {
        passwords->due_ns = 0;
        complete(job, MS_ENOMEM);
        return;
    }
    make_key(job->queue != NULL ? source_of(passwords, &job->attempt) : 0, job->user,
             job->attempt.password, &hasher->input);
    memcpy(hasher->hash, job->hash, sizeof(hasher->hash));
    hasher->job = job;
    hasher->queue = job->queue;
    if (job->queue != NULL) {
        job->queue->is_running = true;
    }
    ms_work_thread_start(&hasher->thread);
}

/* ---- scheduling ---- */

static struct password_job *first_job(const struct ms_queue *jobs)
{
    return MS_QUEUE_FIRST(jobs, struct password_job, node);
}

/*
 * Sets job->user and job->hash, and returns the user's ID. The lookup happens when the job's turn
 * comes, not when the job is queued, so that it sees any user or password that this member has
 * learned of in the meantime.
 */
static uint32_t look_up_user(struct password_job *job, const struct ms_auth *state)
{
    const struct ms_auth_row *user = ms_auth_find(state, MS_AUTH_ADD_USER, job->attempt.name);

    job->user = MS_USER_ANONYMOUS;
    memset(job->hash, 0, sizeof(job->hash));
    if (user != NULL) {
        job->user = (uint32_t)user->node.id;
        memcpy(job->hash, user->value.argument.data, user->value.argument.len_bytes);
    }
    return job->user;
}

/*
 * Completes the logins at the front of the queue for as long as their passwords are cached.
 * Completes none before queue->ready_at.
 *
 * An empty queue is destroyed, unless it has a count of failed logins to remember. Such a queue
 * moves to the idle list.
 */
static void advance(struct passwords *passwords, struct login_queue *queue,
                    const struct ms_auth *state, struct ms_instant now)
{
    struct password_job *job;

    while ((job = first_job(&queue->jobs)) != NULL && queue->ready_at.ns <= now.ns) {
        const uint32_t user = look_up_user(job, state);

        passwords->auth_rows = state->count;
        if (is_in_cache(&passwords->correct, 0, user, job->attempt.password)) {
            complete(job, MS_OK);
        } else if (is_in_cache(&passwords->wrong, source_of(passwords, &job->attempt), user,
                               job->attempt.password)) {
            count_failure(queue);
            reject(passwords, job, false);
        } else {
            break;
        }
    }
    if (job != NULL && queue->ready_at.ns > now.ns) {
        passwords->due_ns = MIN(passwords->due_ns, queue->ready_at.ns);
    } else if (job == NULL && queue->failures == 0) {
        destroy_queue(passwords, queue);
    } else if (job == NULL) {
        queue->is_active = false;
        queue->forget_at = ms_clock_add_ms(now, PASSWORDS_FORGET_MS);
        ms_queue_remove(&queue->link);
        ms_queue_append(&passwords->idle, &queue->link);
    }
}

/*
 * Returns true if login queue `a` should be served before `b`. Compares their networks, then their
 * subnets, then their addresses, starting at the scope `turn`. Different networks or subnets go in
 * round-robin order. Otherwise the address with fewer failed logins goes first.
 */
static bool precedes(const struct login_queue *a, const struct login_queue *b, enum scope turn)
{
    for (size_t scope = turn; scope < SCOPE_ADDRESS; scope++) {
        if (a->origins[scope] != b->origins[scope]) {
            return a->origins[scope]->position < b->origins[scope]->position;
        }
    }
    return a->origins[SCOPE_ADDRESS]->failures < b->origins[SCOPE_ADDRESS]->failures;
}

/* Returns the job that an idle thread should run next, or NULL. */
static struct password_job *choose(struct passwords *passwords, bool is_first_thread,
                                   struct ms_instant now)
{
    struct login_queue *best = NULL;

    if (is_first_thread && !ms_queue_is_empty(&passwords->hash_jobs)) {
        return first_job(&passwords->hash_jobs);
    }
    MS_QUEUE_FOR_EACH(queue, &passwords->active, struct login_queue, link) {
        if (!ms_queue_is_empty(&queue->jobs) && !queue->is_running &&
            queue->ready_at.ns <= now.ns &&
            (is_first_thread || queue->origins[SCOPE_ADDRESS]->failures == 0) &&
            (best == NULL || precedes(queue, best, passwords->turn))) {
            best = queue;
        }
    }
    if (best == NULL) {
        return NULL;
    }
    for (size_t scope = 0; scope < SCOPE_ADDRESS; scope++) {
        best->origins[scope]->position = ++passwords->last_position;
    }
    passwords->turn = (enum scope)((passwords->turn + 1) % SCOPE_COUNT);
    ms_queue_remove(&best->link);
    ms_queue_append(&passwords->active, &best->link);
    return first_job(&best->jobs);
}

void passwords_pump(struct passwords *passwords, const struct ms_auth *state, struct ms_instant now)
{
    struct login_queue *queue;
    struct ms_queue_node *node;
    struct ms_heap_node *rejection;
    struct password_job *job;

    while ((queue = MS_QUEUE_FIRST(&passwords->idle, struct login_queue, link)) != NULL &&
           queue->forget_at.ns <= now.ns) {
        destroy_queue(passwords, queue);
    }
    if (now.ns < passwords->due_ns) {
        return;
    }
    passwords->due_ns = UINT64_MAX;
    /*
     * advance() runs job callbacks. They cannot remove a queue from passwords->active, so `node`
     * stays valid during that call.
     */
    for (node = ms_queue_first(&passwords->active); node != NULL;) {
        queue = MS_CONTAINER_OF(node, struct login_queue, link);
        node = ms_queue_next(&passwords->active, node);
        if (!queue->is_running) {
            advance(passwords, queue, state, now);
        }
    }
    for (size_t i = 0; i < passwords->hasher_count; i++) {
        if (!passwords->hashers[i].thread.busy && (job = choose(passwords, i == 0, now)) != NULL) {
            if (job->queue != NULL) {
                (void)look_up_user(job, state);
            }
            start(&passwords->hashers[i], job);
        }
    }
    while ((rejection = ms_heap_first(&passwords->rejections)) != NULL &&
           rejection->key <= now.ns) {
        ms_heap_remove(&passwords->rejections, rejection);
        job = MS_CONTAINER_OF(rejection, struct password_job, rejection);
        job->done(job, MS_EPERM);
    }
    if (rejection != NULL) {
        passwords->due_ns = MIN(passwords->due_ns, rejection->key);
    }
}

int passwords_next_due_ms(const struct passwords *passwords, struct ms_instant now)
{
    if (passwords->due_ns == UINT64_MAX) {
        return -1;
    }
    return passwords->due_ns <= now.ns
               ? 0
               : (int)ms_clock_elapsed_ms(now, (struct ms_instant){passwords->due_ns}) + 1;
}

/* ---- jobs ---- */

bool passwords_is_cached(const struct passwords *passwords, const struct password_attempt *attempt,
                         uint32_t user)
{
    const struct login_queue *queue =
        passwords->queues.count > 0 ? find_queue(passwords, queue_id(passwords, attempt)) : NULL;

    return (queue == NULL || (!queue->is_active && queue->ready_at.ns <= ms_clock_now().ns)) &&
           is_in_cache(&passwords->correct, 0, user, attempt->password);
}

int passwords_verify(struct passwords *passwords, struct password_job *job)
{
    const uint64_t id = queue_id(passwords, &job->attempt);
    struct login_queue *queue = find_queue(passwords, id);

    if (queue == NULL) {
        MS_TRY(create_queue(passwords, &job->attempt, id, &queue));
    }
    job->queue = queue;
    ms_queue_append(&queue->jobs, &job->node);
    if (!queue->is_active) {
        queue->is_active = true;
        ms_queue_remove(&queue->link);
        ms_queue_append(&passwords->active, &queue->link);
    }
    passwords->due_ns = 0;
    return MS_OK;
}

void passwords_hash(struct passwords *passwords, struct password_job *job)
{
    job->queue = NULL;
    ms_queue_append(&passwords->hash_jobs, &job->node);
    passwords->due_ns = 0;
}

void passwords_cancel(struct passwords *passwords, struct password_job *job)
{
    struct login_queue *queue = job->queue;

    if (!ms_queue_is_linked(&job->node)) {
        ms_heap_remove(&passwords->rejections, &job->rejection);
        return;
    }
    for (size_t i = 0; i < passwords->hasher_count; i++) {
        if (passwords->hashers[i].job == job) {
            passwords->hashers[i].job = NULL;
            queue = NULL; /* The result will count. */
        }
    }
    if (queue != NULL && job == first_job(&queue->jobs) &&
        queue->ready_at.ns <= ms_clock_now().ns) {
        /*
         * Count the canceled attempt as a failed login. Otherwise a client could guess passwords
         * without being slowed down: a correct password that is cached is accepted at once, so the
         * client could cancel every attempt that has to wait.
         */
        count_guess(queue);
    }
    ms_queue_remove(&job->node);
    passwords->due_ns = 0;
}

/* ---- lifecycle ---- */

static size_t count_cores(void)
{
    cpu_set_t cores;

    return sched_getaffinity(0, sizeof(cores), &cores) == 0 ? (size_t)CPU_COUNT(&cores) : 1;
}

int passwords_create(struct http_server *loop, uint32_t bcrypt_cost, size_t threads_max,
                     struct passwords **out, struct ms_err *err)
{
    struct passwords *passwords = calloc(1, sizeof(*passwords));

    if (passwords != NULL) {
        passwords->loop = loop;
        passwords->bcrypt_cost = bcrypt_cost;
        passwords->hasher_count = MIN(MIN(threads_max, PASSWORDS_THREADS_MAX), count_cores());
        for (size_t i = 0; i < passwords->hasher_count; i++) {
            passwords->hashers[i].passwords = passwords;
        }
        passwords->due_ns = UINT64_MAX;
        ms_hash_table_init(&passwords->queues, ms_hash_of_id);
        ms_hash_table_init(&passwords->origins, ms_hash_of_id);
        ms_queue_init(&passwords->active);
        ms_queue_init(&passwords->idle);
        ms_queue_init(&passwords->hash_jobs);
        secret_cache_init(&passwords->correct);
        secret_cache_init(&passwords->wrong);
    }
    if (passwords == NULL || ms_hash_table_reserve(&passwords->queues, 1) != MS_OK ||
        ms_hash_table_reserve(&passwords->origins, 1) != MS_OK) {
        passwords_destroy(passwords);
        return ms_err_set(err, MS_ENOMEM, 0, "out of memory while creating the login queues");
    }
    *out = passwords;
    return MS_OK;
}

void passwords_destroy(struct passwords *passwords)
{
    struct login_queue *queue;

    if (passwords == NULL) {
        return;
    }
    for (size_t i = 0; i < passwords->hasher_count; i++) {
        http_watch_destroy(passwords->hashers[i].watch);
        ms_work_thread_fini(&passwords->hashers[i].thread);
    }
    ms_queue_append_all(&passwords->idle, &passwords->active);
    while ((queue = MS_QUEUE_FIRST(&passwords->idle, struct login_queue, link)) != NULL) {
        destroy_queue(passwords, queue);
    }
    secret_cache_fini(&passwords->correct);
    secret_cache_fini(&passwords->wrong);
    ms_heap_fini(&passwords->rejections);
    ms_hash_table_fini(&passwords->queues);
    ms_hash_table_fini(&passwords->origins);
    free(passwords);
}
