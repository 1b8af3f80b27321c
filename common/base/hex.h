/*
 * Hexadecimal decoding. Both uppercase and lowercase digits are accepted.
 */
#ifndef METASTORE_COMMON_BASE_HEX_H
#define METASTORE_COMMON_BASE_HEX_H

#include <stddef.h>
#include <stdint.h>

/*
 * Decodes 2 * count hex digits into count bytes. Returns false on an invalid digit, in which case
 * dst may hold partial output.
 */
bool ms_hex_decode(const char *digits, uint8_t *dst, size_t count);

#endif
