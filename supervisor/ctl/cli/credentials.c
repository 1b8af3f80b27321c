#include "supervisor/ctl/cli/credentials.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <termios.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/base/utf8.h"
#include "common/os/file.h"

#define PROMPT_BYTES 160

/* The options that supply one set of credentials. */
struct login_options {
    enum option_id user;
    enum option_id password;
    enum option_id file;
    const char *prompt;
};

static const struct login_options login_options[] = {
    [CREDENTIALS_OF_ENDPOINTS] = {OPTION_USER, OPTION_PASSWORD, OPTION_PASSWORD_FILE, "Password"},
    [CREDENTIALS_OF_SOURCE] = {OPTION_FROM_USER, OPTION_FROM_PASSWORD, OPTION_FROM_PASSWORD_FILE,
                               "Source password"},
};

/* Stores a user name or a password in dst. Both must be UTF-8 without NUL bytes. */
static int store(char dst[static CREDENTIALS_TEXT_BYTES], const char *text, size_t len_bytes,
                 struct ms_err *err)
{
    if (len_bytes >= CREDENTIALS_TEXT_BYTES || memchr(text, '\0', len_bytes) != NULL ||
        !ms_utf8_is_valid((const uint8_t *)text, len_bytes)) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "a user name or password must be UTF-8 text of less than %d bytes",
                          CREDENTIALS_TEXT_BYTES);
    }
    memmove(dst, text, len_bytes);
    dst[len_bytes] = '\0';
    return MS_OK;
}

/*
 * Stores the user name, and disables core dumps to protect the password. The name is the part of
 * `user` before `colon`, or all of `user` if `colon` is NULL.
 */
static int begin(struct credentials *out, const char *user, const char *colon, struct ms_err *err)
{
    const size_t name_bytes = colon != NULL ? (size_t)(colon - user) : strlen(user);

    out->is_set = true;
    if (name_bytes == 0) {
        return ms_err_set(err, MS_EUSAGE, 0, "the user name must not be empty");
    }
    if (prctl(PR_SET_DUMPABLE, 0) != 0) {
        return ms_err_set(err, MS_EIO, errno, "cannot disable core dumps");
    }
    return store(out->user, user, name_bytes, err);
}

/* ---- reading a password ---------------------------------------------------------------------- */

/*
 * Reads one line, which may end in CRLF, and points *text to the part after any byte order mark.
 * Reads one byte at a time, so that the rest of standard input remains for the command.
 */
static int read_line(int fd, char dst[static CREDENTIALS_TEXT_BYTES], struct ms_bytes *text,
                     struct ms_err *err)
{
    size_t len_bytes = 0;

    while (len_bytes < CREDENTIALS_TEXT_BYTES) {
        const ssize_t got = ms_file_read(fd, dst + len_bytes, 1);

        if (got < 0) {
            return ms_err_set(err, MS_EUSAGE, errno, "cannot read the password");
        }
        if (got == 0 || dst[len_bytes] == '\n') {
            len_bytes -= len_bytes > 0 && dst[len_bytes - 1] == '\r';
            break;
        }
        len_bytes++;
    }
    *text = ms_bytes_of(dst, len_bytes);
    MS_TRY(ms_text_begin(text, "the password", err));
    return store(dst, dst, len_bytes, err);
}

/* Reads both forms of a password from a file or a pipe. */
static int read_saved(int fd, struct credentials *out, struct ms_err *err)
{
    char line[CREDENTIALS_TEXT_BYTES];
    struct ms_bytes text;
    struct ms_bytes other;

    MS_TRY(read_line(fd, line, &text, err));
    other = text.len_bytes < strlen(line) ? ms_bytes_of_text(line) : ms_text_trim(text);
    if (!ms_bytes_equal(other, text)) {
        MS_TRY(store(out->other_password, ms_bytes_chars(other), other.len_bytes, err));
    }
    return store(out->password, ms_bytes_chars(text), text.len_bytes, err);
}

/*
 * Prompts once, with echo turned off. The signals in `stops` must be blocked. Returns MS_EINTR if
 * one of them is pending. The terminal's settings are restored in every case.
 */
static int prompt_once(int terminal, const sigset_t *stops, const char *prompt,
                       char dst[static CREDENTIALS_TEXT_BYTES], struct ms_err *err)
{
    struct pollfd fds[] = {{.fd = terminal, .events = POLLIN},
                           {.fd = signalfd(-1, stops, SFD_CLOEXEC), .events = POLLIN}};
    const int out = terminal == STDIN_FILENO ? STDERR_FILENO : terminal;
    struct termios saved;
    struct termios silent;
    int rc;

    if (fds[1].fd < 0 || tcgetattr(terminal, &saved) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot prompt for the password");
        goto out;
    }
    silent = saved;
    silent.c_lflag = (silent.c_lflag | ICANON) & ~(tcflag_t)(ECHO | ECHONL);
    if (tcsetattr(terminal, TCSANOW, &silent) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot turn off the terminal's echo");
        goto out;
    }
    (void)dprintf(out, "%s: ", prompt);
    if (TEMP_FAILURE_RETRY(poll(fds, 2, -1)) < 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot wait for the password");
    } else {
        rc = fds[1].revents != 0 ? MS_EINTR : read_line(terminal, dst, &(struct ms_bytes){}, err);
    }
    if (rc != MS_OK) {
        /* Discard a partly typed password, so that the shell does not display it. */
        (void)tcsetattr(terminal, TCSAFLUSH, &saved);
    } else if (tcsetattr(terminal, TCSANOW, &saved) != 0) {
        rc = ms_err_set(err, MS_EIO, errno, "cannot turn on the terminal's echo");
    }
    (void)dprintf(out, "\n");

out:
    ms_file_close(fds[1].fd);
    return rc;
}

/*
 * Prompts for a password. A signal takes effect only after the terminal has been restored. If the
 * process continues after the signal, it prompts again.
 */
static int prompt_for(int terminal, const char *what, const char *user,
                      char dst[static CREDENTIALS_TEXT_BYTES], struct ms_err *err)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP};
    char prompt[PROMPT_BYTES];
    sigset_t stops;
    sigset_t before;
    int rc;

    (void)snprintf(prompt, sizeof(prompt), "%s for %.100s", what, user);
    (void)sigemptyset(&stops);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        (void)sigaddset(&stops, numbers[i]);
    }
    /*
     * Remove the signals that are already blocked from `stops`. Such a signal is never delivered,
     * so it would stay pending and interrupt the prompt again on every retry.
     */
    (void)sigprocmask(SIG_BLOCK, NULL, &before);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        if (sigismember(&before, numbers[i]) == 1) {
            (void)sigdelset(&stops, numbers[i]);
        }
    }
    do {
        (void)sigprocmask(SIG_BLOCK, &stops, NULL);
        rc = prompt_once(terminal, &stops, prompt, dst, err);
        (void)sigprocmask(SIG_SETMASK, &before, NULL);
    } while (rc == MS_EINTR);
    return rc;
}

static int read_file(const char *path, const struct login_options *options, struct credentials *out,
                     struct ms_err *err)
{
    const bool is_stdin = strcmp(path, "-") == 0;
    const int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    int rc;

    if (fd < 0) {
        return ms_err_set(err, MS_EUSAGE, errno, "cannot read %s", path);
    }
    rc = isatty(fd) == 1 ? prompt_for(fd, options->prompt, out->user, out->password, err)
                         : read_saved(fd, out, err);
    if (!is_stdin) {
        ms_file_close(fd);
    }
    return rc;
}

/*
 * Prompts for the password on the terminal. Does not read redirected standard input, because that
 * may hold the command's own input.
 */
static int ask(const struct login_options *options, struct credentials *out, struct ms_err *err)
{
    const bool uses_stdin = isatty(STDIN_FILENO) == 1;
    const int fd = uses_stdin ? STDIN_FILENO : open("/dev/tty", O_RDWR | O_CLOEXEC);
    int rc;

    if (fd < 0) {
        return ms_err_set(
            err, MS_EUSAGE, 0, "there is no terminal to prompt for the password; use %s or set %s",
            options_row(options->file)->flag, options_row(options->password)->variable);
    }
    rc = prompt_for(fd, options->prompt, out->user, out->password, err);
    if (!uses_stdin) {
        ms_file_close(fd);
    }
    return rc;
}

/* ---- choosing the source of a password ------------------------------------------------------- */

int credentials_load(struct credentials *out, const struct arguments *arguments,
                     enum credentials_purpose purpose, struct ms_err *err)
{
    const struct login_options *options = &login_options[purpose];
    const option_set password_options = OPTION_BIT(options->password) | OPTION_BIT(options->file);
    const bool has_option = (arguments->given & password_options) != 0;
    const char *user = arguments->text[options->user];
    const char *password = arguments->text[options->password];
    const char *path = arguments->text[options->file];
    const char *colon;

    *out = (struct credentials){.is_set = false};
    if (user == NULL) {
        return has_option ? ms_err_set(err, MS_EUSAGE, 0, "a password requires %s",
                                       options_row(options->user)->flag)
                          : MS_OK;
    }
    /*
     * As in etcdctl, do not split NAME:PASSWORD if the password was given in a separate option. The
     * name may then contain a colon.
     */
    colon = has_option ? NULL : strchr(user, ':');
    MS_TRY(begin(out, user, colon, err));
    password = colon != NULL ? colon + 1 : password;
    if (password != NULL && !arguments_has(arguments, options->file)) {
        return store(out->password, password, strlen(password), err);
    }
    return path != NULL ? read_file(path, options, out, err) : ask(options, out, err);
}

static int read_new_password(const struct arguments *arguments, struct credentials *out,
                             struct ms_err *err)
{
    char again[CREDENTIALS_TEXT_BYTES];

    if (isatty(STDIN_FILENO) != 1) {
        MS_TRY(read_saved(STDIN_FILENO, out, err));
        if (ms_text_trim(ms_bytes_of_text(out->password)).len_bytes < strlen(out->password)) {
            return ms_err_set(
                err, MS_EUSAGE, 0,
                "the new password starts or ends with white space; remove that, or type the password at the prompt if it belongs there");
        }
        return MS_OK;
    }
    MS_TRY(prompt_for(STDIN_FILENO, "New password", out->user, out->password, err));
    if (arguments->number[OPTION_INTERACTIVE] == 0) {
        return MS_OK;
    }
    MS_TRY(prompt_for(STDIN_FILENO, "Repeat the new password", out->user, again, err));
    if (strcmp(again, out->password) != 0) {
        return ms_err_set(err, MS_EINVAL, 0, "the two passwords differ");
    }
    return MS_OK;
}

int credentials_load_new(struct credentials *out, const char *user,
                         const struct arguments *arguments, struct ms_err *err)
{
    const char *password = arguments->text[OPTION_NEW_PASSWORD];
    const bool has_none = arguments_has(arguments, OPTION_NO_PASSWORD);
    const bool may_split = arguments->syntax->takes_new_user && password == NULL && !has_none;
    const char *colon = may_split ? strchr(user, ':') : NULL;

    *out = (struct credentials){.is_set = false};
    MS_TRY(begin(out, user, colon, err));
    if (has_none) {
        return MS_OK;
    }
    password = colon != NULL ? colon + 1 : password;
    MS_TRY(password != NULL ? store(out->password, password, strlen(password), err)
                            : read_new_password(arguments, out, err));
    if (out->password[0] == '\0') {
        return ms_err_set(err, MS_EUSAGE, 0, "the new password must not be empty");
    }
    return MS_OK;
}
