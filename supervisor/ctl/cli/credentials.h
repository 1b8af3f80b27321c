/*
 * Reads user names and passwords from the options, a file, standard input or the terminal.
 *
 * Once a password has been read, the process no longer writes core dumps, and other processes of
 * the same user can no longer read its memory.
 */
#ifndef METASTORE_SUPERVISOR_CTL_CLI_CREDENTIALS_H
#define METASTORE_SUPERVISOR_CTL_CLI_CREDENTIALS_H

#include "common/base/err.h"
#include "supervisor/ctl/cli/arguments.h"

/* Size limit for a user name or a password, including the terminating NUL. */
#define CREDENTIALS_TEXT_BYTES 4096

struct credentials {
    bool is_set; /* False if no user was given. */
    char user[CREDENTIALS_TEXT_BYTES];
    char password[CREDENTIALS_TEXT_BYTES];
    /*
     * Empty, unless a password file can be read in a second way: with its byte order mark, which
     * may have been stored as part of the password, or else without its surrounding spaces.
     */
    char other_password[CREDENTIALS_TEXT_BYTES];
};

/* Returns the second reading of the password, or NULL if there is none. */
static inline const char *credentials_other_password(const struct credentials *credentials)
{
    return credentials->other_password[0] != '\0' ? credentials->other_password : NULL;
}

enum credentials_purpose {
    CREDENTIALS_OF_ENDPOINTS, /* --user and its password options */
    CREDENTIALS_OF_SOURCE,    /* --from-user and its password options */
};

/*
 * Gets the credentials for a login. The password comes from --password or --password-file if either
 * is given. Next, --user NAME:PASSWORD is tried, and then the environment variables of the two
 * password options. The last resort is a prompt. Returns MS_EUSAGE if the password is missing or
 * cannot be read.
 */
int credentials_load(struct credentials *out, const struct arguments *arguments,
                     enum credentials_purpose purpose, struct ms_err *err);

/*
 * Gets a new password for `user`, which is an operand of the command or a fixed name. It comes
 * from the command line, from a prompt with confirmation, or from the next line of standard input.
 * It is empty only with --no-password. Returns MS_EUSAGE if the password is missing or invalid, or
 * if that line has white space around it.
 */
int credentials_load_new(struct credentials *out, const char *user,
                         const struct arguments *arguments, struct ms_err *err);

#endif
