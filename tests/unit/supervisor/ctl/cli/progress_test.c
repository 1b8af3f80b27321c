/*
 * Tests that progress is shown as one line on a terminal and erased at the end, and is not shown
 * elsewhere.
 */
#include "supervisor/ctl/cli/progress.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/*
 * Shows progress with standard error redirected to `fd`, and closes `fd`. Returns the output, which
 * is read from the descriptor `other`.
 */
static const char *show_to(int fd, int other)
{
    static char text[4096];
    struct progress progress;
    int before = dup(STDERR_FILENO);
    size_t used = 0;
    ssize_t len;

    cr_assert_eq(dup2(fd, STDERR_FILENO), STDERR_FILENO);
    progress_begin(&progress);
    /* This update is not shown, because it comes too soon after the previous update. */
    progress_show(&progress, "writing", 1, 4000000);
    progress.shown.ns -= UINT64_C(1000000000);
    progress.began.ns -= UINT64_C(2000000000);
    progress_show(&progress, "writing", 1000000, 4000000);
    progress.shown.ns -= UINT64_C(1000000000);
    progress_show(&progress, "waiting", 0, 0);
    progress_end(&progress);
    cr_assert_eq(dup2(before, STDERR_FILENO), STDERR_FILENO);
    (void)close(before);
    (void)close(fd);
    /* A terminal may deliver the output in several parts, so read until the end. */
    while ((len = read(other, text + used, sizeof(text) - 1 - used)) > 0) {
        used += (size_t)len;
    }
    text[used] = '\0';
    return text;
}

Test(progress, is_one_line_on_a_terminal)
{
    int master = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
    const char *text;
    int terminal;

    cr_assert(master >= 0 && grantpt(master) == 0 && unlockpt(master) == 0);
    terminal = open(ptsname(master), O_RDWR | O_NOCTTY | O_CLOEXEC);
    cr_assert_geq(terminal, 0);
    text = show_to(terminal, master);
    cr_assert_str_eq(text, "\rwriting,  25 % of 4.0 MB, 0 MB/s\033[K\rwaiting, 2 s\033[K\r\033[K",
                     "%s", text);
    (void)close(master);
}

Test(progress, prints_nothing_without_a_terminal)
{
    int fds[2];

    cr_assert_eq(pipe2(fds, O_CLOEXEC | O_NONBLOCK), 0);
    cr_assert_str_eq(show_to(fds[1], fds[0]), "");
    (void)close(fds[0]);
}
