#include "supervisor/backup/s3_xml.h"

#include <expat.h>
#include <string.h>

#include "common/os/dynlib.h"

#define FUNCTIONS(X)         \
    X(XML_ParserCreate)      \
    X(XML_ParserFree)        \
    X(XML_Parse)             \
    X(XML_SetUserData)       \
    X(XML_SetElementHandler) \
    X(XML_SetCharacterDataHandler)

static const char *const names[] = {FUNCTIONS(MS_DYNLIB_NAME)};

static struct {
    FUNCTIONS(MS_DYNLIB_POINTER)
    bool is_loaded;
} expat;

struct parse {
    s3_xml_visitor *visit;
    void *ctx;
    struct ms_err *err;
    int status;
    size_t used_bytes;
    char text[S3_XML_TEXT_BYTES];
};

static void on_start(void *ctx, const char *element, const char **attributes)
{
    struct parse *parse = ctx;

    (void)element;
    (void)attributes;
    parse->used_bytes = 0;
}

static void on_text(void *ctx, const char *text, int len_bytes)
{
    struct parse *parse = ctx;

    if ((size_t)len_bytes >= sizeof(parse->text) - parse->used_bytes) {
        parse->status =
            ms_err_set(parse->err, MS_EPROTO, 0, "the server's XML has a text that is too long");
        return;
    }
    memcpy(parse->text + parse->used_bytes, text, (size_t)len_bytes);
    parse->used_bytes += (size_t)len_bytes;
}

static void on_end(void *ctx, const char *element)
{
    struct parse *parse = ctx;
    const char *colon = strchr(element, ':'); /* Ends the prefix of a namespace. */

    parse->text[parse->used_bytes] = '\0';
    parse->used_bytes = 0;
    if (parse->status == MS_OK) {
        parse->status =
            parse->visit(parse->ctx, colon != NULL ? colon + 1 : element, parse->text, parse->err);
    }
}

int s3_xml_parse(const char *document, s3_xml_visitor *visit, void *ctx, struct ms_err *err)
{
    struct parse parse = {.visit = visit, .ctx = ctx, .err = err};
    XML_Parser parser;

    if (!expat.is_loaded && ms_dynlib_load("libexpat.so.1", names, sizeof(names) / sizeof(names[0]),
                                           &expat, err) != MS_OK) {
        return MS_EUNAVAILABLE;
    }
    expat.is_loaded = true;
    parser = expat.XML_ParserCreate(NULL);
    if (parser == NULL) {
        return ms_err_set(err, MS_ENOMEM, 0, "cannot allocate an XML parser");
    }
    expat.XML_SetUserData(parser, &parse);
    expat.XML_SetElementHandler(parser, on_start, on_end);
    expat.XML_SetCharacterDataHandler(parser, on_text);
    /* A server can send blanks to keep the connection alive, even before the XML declaration. */
    document += strspn(document, " \t\r\n");
    if (expat.XML_Parse(parser, document, (int)strlen(document), 1) != XML_STATUS_OK &&
        parse.status == MS_OK) {
        parse.status = ms_err_set(err, MS_EPROTO, 0,
                                  "the server's response is not XML; check AWS_ENDPOINT_URL");
    }
    expat.XML_ParserFree(parser);
    return parse.status;
}

struct search {
    const char *element;
    char *dst;
    size_t dst_bytes;
};

static int on_element(void *ctx, const char *element, const char *text, struct ms_err *err)
{
    const struct search *search = ctx;

    (void)err;
    if (strcmp(element, search->element) != 0 || strlen(text) >= search->dst_bytes) {
        return MS_OK;
    }
    memcpy(search->dst, text, strlen(text) + 1);
    return MS_EEXIST;
}

bool s3_xml_find(const char *document, const char *element, char *dst, size_t dst_bytes)
{
    struct search search = {.element = element, .dst = dst, .dst_bytes = dst_bytes};

    dst[0] = '\0';
    (void)s3_xml_parse(document, on_element, &search, NULL);
    return dst[0] != '\0';
}
