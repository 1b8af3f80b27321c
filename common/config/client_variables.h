/*
 * Environment variables of metastorectl. The server ignores these variables instead of rejecting
 * them as unknown, so that both programs can run from the same shell.
 */
#ifndef METASTORE_COMMON_CONFIG_CLIENT_VARIABLES_H
#define METASTORE_COMMON_CONFIG_CLIENT_VARIABLES_H

#define MS_CLIENT_ENDPOINTS "METASTORE_ENDPOINTS"
#define MS_CLIENT_CACERT    "METASTORE_CACERT"
#define MS_CLIENT_CERT      "METASTORE_CERT"
#define MS_CLIENT_KEY       "METASTORE_KEY"
#define MS_CLIENT_TIMEOUT   "METASTORE_TIMEOUT"
#define MS_CLIENT_OUTPUT    "METASTORE_OUTPUT"

/* These names contain CLIENT so that they differ from the variables of the server's options. */
#define MS_CLIENT_USER          "METASTORE_CLIENT_USER"
#define MS_CLIENT_PASSWORD      "METASTORE_CLIENT_PASSWORD"
#define MS_CLIENT_PASSWORD_FILE "METASTORE_CLIENT_PASSWORD_FILE"

#define MS_CLIENT_FROM_USER          "METASTORE_FROM_USER"
#define MS_CLIENT_FROM_PASSWORD      "METASTORE_FROM_PASSWORD"
#define MS_CLIENT_FROM_PASSWORD_FILE "METASTORE_FROM_PASSWORD_FILE"

#define MS_CLIENT_VARIABLES                                                                  \
    MS_CLIENT_ENDPOINTS, MS_CLIENT_CACERT, MS_CLIENT_CERT, MS_CLIENT_KEY, MS_CLIENT_TIMEOUT, \
        MS_CLIENT_OUTPUT, MS_CLIENT_USER, MS_CLIENT_PASSWORD, MS_CLIENT_PASSWORD_FILE,       \
        MS_CLIENT_FROM_USER, MS_CLIENT_FROM_PASSWORD, MS_CLIENT_FROM_PASSWORD_FILE

#endif
