/*
 * admin_answer: the answer to a command in the form that clients read: a line, then an empty one.
 */
#ifndef METASTORE_SUPERVISOR_ADMIN_RESPONSE_H
#define METASTORE_SUPERVISOR_ADMIN_RESPONSE_H

/*
 * "TEXT" or, if remarks is not empty, "TEXT; REMARKS". Both may come from a worker: what is not
 * printable becomes '?'. Heap memory; NULL when there is none. The same holds for the others.
 */
char *admin_response_text(const char *text, const char *notices);

/* "error: TEXT", or "error: TEXT; REMARKS". */
char *admin_response_error(const char *text, const char *notices);

#endif
