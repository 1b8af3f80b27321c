/*
 * Verifies and hashes passwords on background threads, and slows down password guessing.
 *
 * Login attempts for the same user from the same address form a queue and are verified one at a
 * time. After a few failures, each new wrong password pauses that queue, and every rejection is
 * delayed. Other users and addresses have their own queues, so an attacker cannot lock them out.
 *
 * A wrong password that the same address has already tried tells an attacker nothing new, and does
 * not pause the queue. Clients with an outdated password therefore delay nobody else.
 *
 * When several queues are ready, three rules take turns at choosing one. The first serves networks
 * (IPv4 /16, IPv6 /32) round-robin, and the second serves subnets (/24, /48) round-robin. They keep
 * an attacker with many neighboring addresses from taking every turn. The third chooses the address
 * with the fewest recent failures, which limits an attacker who keeps guessing from many networks.
 *
 * Both correct and wrong passwords are cached. The caches must not let an attacker test passwords
 * at full speed. An attempt may therefore use them only at the front of a queue that is not paused.
 * An attempt that misses them is always queued, even if there are already too many queues.
 */
#ifndef METASTORE_APID_AUTH_PASSWORDS_H
#define METASTORE_APID_AUTH_PASSWORDS_H

#include "apid/http/http.h"
#include "common/auth/password.h"
#include "common/auth/state.h"
#include "common/base/clock.h"
#include "common/base/heap.h"
#include "common/base/queue.h"

/*
 * Soft limit on the number of login queues (one per user and client address). At the limit, a new
 * queue replaces the one that has been empty longest. The limit is exceeded only if every queue
 * holds a pending login.
 */
#define PASSWORDS_QUEUES_MAX 65536

/*
 * Maximum number of user names per client address that get their own login queue. Logins from that
 * address with any further user name share one queue.
 */
#define PASSWORDS_ADDRESS_QUEUES_MAX 256

/* Number of failed logins that cause neither a pause nor a delay. */
#define PASSWORDS_FREE_FAILURES 3
/* Pause of a queue after a new wrong password. It limits guesses, however many are sent at once. */
#define PASSWORDS_PAUSE_MS 200
/* Delay of a rejection. Meanwhile, the queue serves other clients. */
#define PASSWORDS_REJECTION_DELAY_MS 1000
/*
 * A queue rejects new wrong passwords more slowly than it verifies them. Attackers who wait for
 * their responses thus do their waiting outside the queue, up to the maximum delay.
 */
#define PASSWORDS_REJECTION_INTERVAL_MS  500
#define PASSWORDS_REJECTION_DELAY_MAX_MS 30000

/*
 * Maximum number of threads. Addresses with failed logins get only the first thread, so that
 * guessing cannot take more than one core.
 */
#define PASSWORDS_THREADS_MAX 4

/* The count of failed logins for a user and address is reset after this time without a login
 * attempt. */
#define PASSWORDS_FORGET_MS 60000

struct passwords;
struct login_queue;

/* Identifies a login attempt. The bytes are borrowed. */
struct password_attempt {
    struct ms_bytes name;
    struct ms_bytes password; /* at most MS_PASSWORD_BYTES_MAX */
    struct http_address address;
};

/* The caller allocates a job, and keeps it in place until it has completed or been canceled. */
struct password_job {
    /* Receives MS_OK, MS_EPERM for a wrong password, or MS_ENOMEM. */
    void (*done)(struct password_job *job, int rc);
    struct password_attempt attempt;
    uint32_t user; /* ID of the user whose password was verified, or 0 if there is no such user */
    /* the password hash of `user`, or the new hash that passwords_hash() computed */
    char hash[MS_PASSWORD_HASH_BYTES];
    /* The remaining fields are private. */
    struct ms_queue_node node;
    struct login_queue *queue;     /* NULL for passwords_hash(), and while a rejection is delayed */
    struct ms_heap_node rejection; /* in use while a rejection is delayed and `node` is unlinked */
};

/*
 * Creates the object. It uses at most threads_max threads, and no more than there are cores. They
 * start on first use. New hashes use Argon2id if bcrypt_cost is 0. Returns MS_ENOMEM on failure.
 */
int passwords_create(struct http_server *loop, uint32_t bcrypt_cost, size_t threads_max,
                     struct passwords **out, struct ms_err *err);

/* Stops the threads and frees the object. Pending jobs never complete. Accepts NULL. */
void passwords_destroy(struct passwords *passwords);

/*
 * Returns true if the login attempt can be accepted at once, because its password is cached for the
 * user whose ID is `user`. If the result is false, the caller must pass the attempt to
 * passwords_verify().
 */
bool passwords_is_cached(const struct passwords *passwords, const struct password_attempt *attempt,
                         uint32_t user);

/* Queues the verification of job->attempt. Returns MS_ENOMEM if the job was not queued. */
int passwords_verify(struct passwords *passwords, struct password_job *job);

/* Queues the hashing of job->attempt.password. Such jobs run before all verifications. */
void passwords_hash(struct passwords *passwords, struct password_job *job);

/*
 * Cancels a pending job. Canceling a login at the front of a queue that is not paused counts as a
 * failed login, so that canceling does not help a client to guess passwords.
 */
void passwords_cancel(struct passwords *passwords, struct password_job *job);

/*
 * Starts and completes the jobs that are ready. Call it once per event loop iteration. A job's user
 * is looked up in `state` when its turn comes. `state` may be NULL if no verification is pending.
 */
void passwords_pump(struct passwords *passwords, const struct ms_auth *state,
                    struct ms_instant now);

/* Returns the milliseconds until passwords_pump() has work to do, or -1 if it has none. */
int passwords_next_due_ms(const struct passwords *passwords, struct ms_instant now);

#endif
