/*
 * Tests that text printed to stderr becomes log records.
 */
#include "apid/http/stderr_capture.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static char printed[4096];

/*
 * Runs print() with stderr captured, and returns what was written to the standard error descriptor.
 */
static const char *capture(void (*print)(void))
{
    int saved_fd = dup(STDERR_FILENO);
    FILE *saved = stderr;
    ssize_t len_bytes;
    int fds[2];

    cr_assert_geq(saved_fd, 0);
    cr_assert_eq(pipe2(fds, O_CLOEXEC | O_NONBLOCK), 0);
    cr_assert_geq(dup2(fds[1], STDERR_FILENO), 0);
    cr_assert_eq(stderr_capture_start(), MS_OK);
    print();
    (void)fclose(stderr);
    stderr = saved;
    cr_assert_geq(dup2(saved_fd, STDERR_FILENO), 0);
    len_bytes = read(fds[0], printed, sizeof(printed) - 1);
    printed[len_bytes > 0 ? len_bytes : 0] = '\0';
    (void)close(fds[0]);
    (void)close(fds[1]);
    (void)close(saved_fd);
    return printed;
}

static void print_two_lines(void)
{
    (void)fprintf(stderr, "fatal:%s\nand \"this\"", "no memory");
    (void)fflush(stderr);
}

Test(stderr_capture, each_line_becomes_a_log_record)
{
    const char *text = capture(print_two_lines);

    cr_assert_not_null(
        strstr(text, " msg=\"library wrote to standard error\" text=\"fatal:no memory\"\n"), "%s",
        text);
    cr_assert_not_null(
        strstr(text, " msg=\"library wrote to standard error\" text=\"and \\\"this\\\"\"\n"), "%s",
        text);
}

static void print_long_line(void)
{
    for (int i = 0; i < 3000; i++) {
        (void)fputc('x', stderr);
    }
}

Test(stderr_capture, long_lines_are_truncated)
{
    const char *text = capture(print_long_line);

    cr_assert_not_null(strstr(text, "xxx"), "%s", text);
    cr_assert_lt(strlen(text), 3000);
}
