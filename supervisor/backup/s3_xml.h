/*
 * Reads the XML responses of S3 and STS with Expat, which is loaded on first use.
 */
#ifndef METASTORE_SUPERVISOR_BACKUP_S3_XML_H
#define METASTORE_SUPERVISOR_BACKUP_S3_XML_H

#include <stddef.h>

#include "common/base/err.h"

/* Limit on the text of one element, including the NUL. Session tokens are the longest. */
#define S3_XML_TEXT_BYTES 8192

/* Is called at the end of each element, with the text since the previous tag. */
typedef int s3_xml_visitor(void *ctx, const char *element, const char *text, struct ms_err *err);

/*
 * Parses a document. Returns MS_EPROTO if it is malformed or has a text that is too long,
 * MS_EUNAVAILABLE if Expat is not installed, MS_ENOMEM, or the first error of `visit`.
 */
int s3_xml_parse(const char *document, s3_xml_visitor *visit, void *ctx, struct ms_err *err);

/* Copies the text of an element to dst. Stores "" and returns false if there is none that fits. */
bool s3_xml_find(const char *document, const char *element, char *dst, size_t dst_bytes);

#endif
