#include "common/base/text.h"

#define BYTE_ORDER_MARK "\ufeff"

int ms_text_begin(struct ms_bytes *text, const char *name, struct ms_err *err)
{
    if (ms_bytes_starts_with(*text, "\xff\xfe") || ms_bytes_starts_with(*text, "\xfe\xff") ||
        memchr(ms_bytes_chars(*text), '\0', text->len_bytes) != NULL) {
        return ms_err_set(err, MS_EUSAGE, 0,
                          "%s is in UTF-16 or is not a text file; save it as UTF-8", name);
    }
    (void)ms_bytes_skip(text, BYTE_ORDER_MARK);
    return MS_OK;
}

/* If *text ends with `suffix`, removes the suffix and returns true. */
static bool skip_suffix(struct ms_bytes *text, const char *suffix)
{
    const size_t len_bytes = strlen(suffix);

    if (text->len_bytes < len_bytes ||
        memcmp(text->data + text->len_bytes - len_bytes, suffix, len_bytes) != 0) {
        return false;
    }
    text->len_bytes -= len_bytes;
    return true;
}

struct ms_bytes ms_text_trim(struct ms_bytes text)
{
    static const char *const spaces[] = {" ",      "\t",     "\r",           "\n",
                                         "\u00a0", "\u200b", BYTE_ORDER_MARK};
    size_t before_bytes;

    do {
        before_bytes = text.len_bytes;
        for (size_t i = 0; i < sizeof(spaces) / sizeof(spaces[0]); i++) {
            (void)ms_bytes_skip(&text, spaces[i]);
            (void)skip_suffix(&text, spaces[i]);
        }
    } while (text.len_bytes < before_bytes);
    return text;
}

/* Takes the bytes up to the next line end or `separator`, and trims them. *text is not empty. */
static struct ms_bytes take_until(struct ms_bytes *text, char separator)
{
    struct ms_bytes part = ms_bytes_of(text->data, 0);

    for (; part.len_bytes < text->len_bytes; part.len_bytes++) {
        const char c = (char)part.data[part.len_bytes];

        if (c == '\n' || c == '\r' || c == separator) {
            break;
        }
    }
    *text = ms_bytes_of(text->data + part.len_bytes, text->len_bytes - part.len_bytes);
    if (!ms_bytes_skip(text, "\r\n") && text->len_bytes > 0) {
        *text = ms_bytes_of(text->data + 1, text->len_bytes - 1);
    }
    return ms_text_trim(part);
}

bool ms_text_take_line(struct ms_bytes *text, struct ms_bytes *line)
{
    if (text->len_bytes == 0) {
        return false;
    }
    *line = take_until(text, '\n');
    return true;
}

bool ms_text_take_item(struct ms_bytes *list, struct ms_bytes *item)
{
    while (list->len_bytes > 0) {
        *item = take_until(list, ',');
        if (item->len_bytes > 0) {
            return true;
        }
    }
    return false;
}

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte != '\0' && strchr(set, byte) != NULL;
}

struct ms_bytes ms_text_strip_comment(struct ms_bytes line, const char *markers)
{
    uint8_t quote = '\0';

    for (size_t i = 0; i < line.len_bytes; i++) {
        const uint8_t byte = line.data[i];
        const bool starts_word = i == 0 || is_one_of(line.data[i - 1], " \t");

        if (quote != '\0') {
            quote = byte == quote ? '\0' : quote;
        } else if (starts_word && is_one_of(byte, markers)) {
            return ms_bytes_of(line.data, i);
        } else if (starts_word && is_one_of(byte, "\"'") &&
                   memchr(line.data + i + 1, byte, line.len_bytes - i - 1) != NULL) {
            quote = byte;
        }
    }
    return line;
}

struct ms_bytes ms_text_unquote(struct ms_bytes text)
{
    text = ms_text_trim(text);
    if (text.len_bytes >= 2 && is_one_of(text.data[0], "\"'") &&
        memchr(text.data + 1, text.data[0], text.len_bytes - 1) == text.data + text.len_bytes - 1) {
        return ms_bytes_of(text.data + 1, text.len_bytes - 2);
    }
    return text;
}

bool ms_text_is_wrapped(struct ms_bytes line, struct ms_bytes next)
{
    line = ms_text_trim(line);
    return skip_suffix(&line, ",") || ms_bytes_starts_with(ms_text_trim(next), ",");
}

bool ms_text_append_items(struct ms_bytes list, char *dst, size_t dst_bytes)
{
    size_t used_bytes = strlen(dst);

    for (struct ms_bytes item; ms_text_take_item(&list, &item);) {
        const bool is_first = used_bytes == 0;

        item = ms_text_unquote(item);
        if (used_bytes + !is_first + item.len_bytes >= dst_bytes) {
            return false;
        }
        if (!is_first) {
            dst[used_bytes++] = ',';
        }
        memcpy(dst + used_bytes, item.data, item.len_bytes);
        used_bytes += item.len_bytes;
        dst[used_bytes] = '\0';
    }
    return true;
}
