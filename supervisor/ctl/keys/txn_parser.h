/*
 * script: a transaction as users write it. Pure. A line is empty, a # comment, or words (word.h):
 *
 *   if    value|version|create|mod|lease  KEY  =|!=|<|>  OPERAND
 *   then  get KEY | list PREFIX | put KEY VALUE [LEASE] | del KEY | del-prefix PREFIX
 *   else  the same
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_TXN_PARSER_H
#define METASTORE_SUPERVISOR_CTL_KEYS_TXN_PARSER_H

#include <jansson.h>

#include "supervisor/ctl/client/bytes.h"

/* On MS_OK *request is the caller's. MS_EUSAGE names the line; MS_ENOMEM. */
int txn_parser_parse(struct bytes text, json_t **request, struct ms_err *err);

#endif
