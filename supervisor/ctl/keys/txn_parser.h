/*
 * Parses the input of `metastorectl txn`. Each line is empty or has one of the forms below, and
 * may end with a # comment. supervisor/ctl/keys/quote.h describes the quoting rules.
 *
 *   if         value|version|create|mod|lease  KEY  =|!=|<|>  OPERAND
 *   then|else  get KEY | list PREFIX | put KEY VALUE [LEASE] | del KEY | del-prefix PREFIX
 */
#ifndef METASTORE_SUPERVISOR_CTL_KEYS_TXN_PARSER_H
#define METASTORE_SUPERVISOR_CTL_KEYS_TXN_PARSER_H

#include "supervisor/ctl/client/message.h"

/*
 * Replaces *request with the v3 transaction request that `text` describes. Call message_fini() even
 * after an error. Returns MS_EUSAGE, with the line number, for a syntax error, or MS_ENOMEM.
 */
int txn_parser_parse(struct ms_bytes text, struct message *request, struct ms_err *err);

#endif
