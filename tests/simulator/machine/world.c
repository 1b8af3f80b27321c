/*
 * The state of the run as a whole, and small utilities.
 */
#include "tests/simulator/machine/world.h"

#include <stdarg.h>
#include <sys/mman.h>

#define SECONDS_MAX (INT64_C(1) << 32)

struct shared *shared;
struct host hosts[SIM_HOSTS];

static uint64_t random_state;
static int log_fd;
static bool is_log_printed;

void world_init(uint64_t seed, bool prints_log)
{
    static const uint8_t gate[] = {
        0x4c, 0x89, 0xc8, /* mov %r9, %rax */
        0x49, 0x89, 0xca, /* mov %rcx, %r10 */
        0x0f, 0x05,       /* syscall */
        0xc3,             /* ret */
    };
    const int fd = open(SHARED_FILE, O_RDWR | O_CREAT, 0600);
    void *memory;

    REQUIRE(fd >= 0 && ftruncate(fd, sizeof(*shared)) == 0);
    memory = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    REQUIRE(memory != MAP_FAILED && close(fd) == 0);
    shared = memory;
    memcpy(shared->gate, gate, sizeof(gate));

    log_fd = open(SIM_ROOT "/log", O_WRONLY | O_CREAT | O_APPEND, 0644);
    REQUIRE(log_fd >= 0 && mknod(CONSOLE_FILE, S_IFREG | 0600, 0) == 0);
    is_log_printed = prints_log;
    random_state = test_random(&seed);
    for (int host = 0; host < SIM_HOSTS; host++) {
        hosts[host].clock.boot_time_ns = START_DATE_NS;
        host_boot(host);
    }
}

void fail(const char *format, ...)
{
    va_list arguments;

    (void)printf("FAIL: simulator: at %.6f s: ", shared == NULL ? 0 : (double)shared->now_ns / SEC);
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    (void)putchar('\n');
    exit(SIM_EXIT_FAILED);
}

void fail_unsupported(const char *action)
{
    (void)printf("SKIP: the simulator cannot %s: %s\n", action, strerror(errno));
    exit(SIM_EXIT_UNSUPPORTED);
}

void *reallocate(void *memory, size_t bytes)
{
    memory = realloc(memory, MAX(bytes, 1));
    REQUIRE(memory != NULL);
    return memory;
}

char *format_path(char dst[PATH_BYTES], const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    REQUIRE(vsnprintf(dst, PATH_BYTES, format, arguments) < PATH_BYTES);
    va_end(arguments);
    return dst;
}

bool read_text(const char *path, char *dst, size_t capacity)
{
    const int fd = open(path, O_RDONLY);
    const ssize_t bytes = fd < 0 ? -1 : read(fd, dst, capacity - 1);

    REQUIRE(fd < 0 || close(fd) == 0);
    dst[MAX(bytes, 0)] = '\0';
    return bytes >= 0;
}

uint64_t field_of(const char *text, const char *label, int base)
{
    const char *at = strstr(text, label);

    return at == NULL ? 0 : strtoull(at + strlen(label), NULL, base);
}

bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

void log_line(int host, pid_t pid, const char *text, size_t bytes)
{
    char *line;
    const int line_bytes = asprintf(&line, "%.6f %d %d %.*s\n", (double)shared->now_ns / SEC, host,
                                    pid, (int)bytes, text);

    REQUIRE(line_bytes > 0 && write(log_fd, line, line_bytes) == line_bytes);
    REQUIRE(!is_log_printed || fputs(line, stdout) != EOF);
    free(line);
}

/* ---- random numbers ---- */

int64_t random_between(int64_t low, int64_t high)
{
    return low + (int64_t)test_random_below(&random_state, (uint64_t)(high - low) + 1);
}

bool random_chance(int64_t percent)
{
    return percent > 0 && random_between(1, 100) <= percent;
}

void random_fill(void *dst, size_t bytes)
{
    for (size_t at = 0; at < bytes; at += sizeof(uint64_t)) {
        const uint64_t word = test_random(&random_state);

        memcpy((uint8_t *)dst + at, &word, MIN(sizeof(word), bytes - at));
    }
}

/* ---- hosts and their clocks ---- */

void host_boot(int host)
{
    struct host_clock *clock = &hosts[host].clock;
    const int64_t date_ns = host_time_ns(host, CLOCK_REALTIME);

    clock->since_ns = shared->now_ns;
    clock->uptime_ns = host == 0 ? 0 : random_between(5 * SEC, 1000 * SEC);
    clock->boot_time_ns = date_ns - clock->uptime_ns;
    hosts[host].boot_id = test_random(&random_state);
    hosts[host].is_off = false;
}

int64_t host_draw_jitter_ns(int host)
{
    return random_chance(hosts[host].jitter_percent) ? random_between(0, hosts[host].jitter_max_ns)
                                                     : 0;
}

bool host_is_running(int host)
{
    return !hosts[host].is_off && !hosts[host].is_paused;
}

int64_t host_time_ns(int host, clockid_t clock)
{
    if (clock == CLOCK_TRUE) {
        return shared->now_ns;
    }
    if (!clock_is_wall(clock) && !clock_is_uptime(clock)) {
        fail("clock %d is not simulated", clock);
    }
    return clock_value_ns(&hosts[host].clock, clock, shared->now_ns);
}

struct deadline deadline_at(int host, clockid_t clock, int64_t value_ns)
{
    const int64_t rate = MILLION + (clock == CLOCK_TRUE ? 0 : hosts[host].clock.drift_ppm);
    const __int128 left_ns = (__int128)value_ns - host_time_ns(host, clock);
    const __int128 due_ns = shared->now_ns + (MAX(left_ns, 0) * MILLION + rate - 1) / rate;

    return value_ns == NEVER ? NO_DEADLINE
                             : (struct deadline){clock, value_ns, (int64_t)MIN(due_ns, NEVER)};
}

struct deadline deadline_after(int host, int64_t span_ns)
{
    if (span_ns == NEVER) {
        return NO_DEADLINE;
    }
    return deadline_at(host, CLOCK_MONOTONIC, host_time_ns(host, CLOCK_MONOTONIC) + span_ns);
}

int64_t deadline_left_ns(int host, const struct deadline *deadline)
{
    const int64_t left_ns = deadline->value_ns - host_time_ns(host, deadline->clock);

    return deadline->value_ns == NEVER ? 0 : MAX(left_ns, 0);
}

int64_t timespec_ns(struct timespec time)
{
    return time.tv_sec >= SECONDS_MAX ? NEVER : time.tv_sec * SEC + time.tv_nsec;
}

int64_t timeval_ns(struct timeval time)
{
    return timespec_ns((struct timespec){time.tv_sec, time.tv_usec * US});
}

struct timeval timeval_of(int64_t ns)
{
    return (struct timeval){ns / SEC, ns % SEC / US};
}
