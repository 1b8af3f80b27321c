#include "common/node/node_id.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "common/base/decimal.h"
#include "common/base/le.h"

#define HEX_DIGITS_MAX 16
#define SUCCESSOR_MASK ((UINT64_C(1) << 40) - 1)
/* Every id with these bits has a hexadecimal letter, and every id above the maximum has them. */
#define SUCCESSOR_MARK (UINT64_C(0x3f) << 40)

static bool has_hex_letter(node_id id)
{
    while (id != 0 && id % 16 < 10) {
        id /= 16;
    }
    return id != 0;
}

node_id ms_node_id_generate(void)
{
    node_id id;

    do {
        randombytes_buf(&id, sizeof(id));
    } while (!has_hex_letter(id) || ms_node_id_is_successor(id));
    return id;
}

static node_id as_successor(node_id id, node_id predecessor)
{
    const uint64_t salt = id & ~SUCCESSOR_MASK;
    uint8_t bytes[sizeof(predecessor)];

    ms_le_put_u64(bytes, predecessor);
    return salt | (XXH64(bytes, sizeof(bytes), salt) & SUCCESSOR_MASK);
}

node_id ms_node_id_generate_successor(node_id predecessor)
{
    node_id id;

    do {
        id = as_successor(ms_node_id_generate() | SUCCESSOR_MARK, predecessor);
    } while (id > MS_NODE_ID_MAX);
    return id;
}

bool ms_node_id_is_successor(node_id id)
{
    return (id & SUCCESSOR_MARK) == SUCCESSOR_MARK;
}

bool ms_node_id_succeeds(node_id id, node_id predecessor)
{
    return id == as_successor(id, predecessor);
}

bool ms_node_id_parse(const char *text, node_id *out)
{
    const char *hex = strncmp(text, "0x", 2) == 0 ? text + 2 : text;
    node_id id = 0;

    /* A number that is too long to be decimal is also too long to be hexadecimal. */
    if (!ms_decimal_parse(text, strlen(text), &id) && strlen(hex) <= HEX_DIGITS_MAX &&
        hex[strspn(hex, "0123456789abcdefABCDEF")] == '\0') {
        id = strtoull(hex, NULL, 16);
    }
    if (id == 0 || id > MS_NODE_ID_MAX) {
        return false;
    }
    *out = id;
    return true;
}
