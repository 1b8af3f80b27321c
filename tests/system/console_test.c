/*
 * Tests for how the web console's files are served. tests/console/ tests their behavior in a
 * browser.
 */
#include <glob.h>
#include <stdio.h>
#include <sys/stat.h>

#include "tests/system/fixture.h"

#define SOURCES      "apid/console/web/"
#define BUDGET_BYTES 272000

SYSTEM_SUITE(console);

static char version[17];

/*
 * Starts the node, fetches the console page into `response`, and extracts the version of the
 * console's assets from the page.
 */
static void start_and_get_page(void)
{
    const char *script;

    node_start(&node, NULL);
    ASSERT_STATUS(http_get(client, "/ui/", &response), 200);
    script = strstr(response.body, "src=\"");
    cr_assert_not_null(script);
    cr_assert_eq(sscanf(script, "src=\"%16[0-9a-f]", version), 1);
}

static int get_file(const char *name)
{
    char path[256];

    (void)snprintf(path, sizeof(path), "/ui/%s/%s", version, name);
    return http_get(client, path, &response);
}

static void assert_header_has(const char *name, const char *part)
{
    const char *value = http_header(&response, name);

    cr_assert_not_null(value, "no %s", name);
    cr_assert_not_null(strstr(value, part), "%s: %s", name, value);
}

Test(console, page_has_a_strict_csp_and_is_not_cached)
{
    start_and_get_page();
    assert_header_has("content-type", "text/html");
    assert_header_has("cache-control", "no-cache");
    assert_header_has("x-content-type-options", "nosniff");
    assert_header_has("content-security-policy", "default-src 'none'");
    assert_header_has("content-security-policy", "frame-ancestors 'none'");
    assert_header_has("content-security-policy", "require-trusted-types-for 'script'");
    cr_assert_null(strstr(http_header(&response, "content-security-policy"), "unsafe"));
    ASSERT_STATUS(http_get(client, "/ui/?from=mail", &response), 200);
    ASSERT_STATUS(send_with("HEAD", "/ui/", NULL, NULL), 200);
    assert_body("");
    node_finish(&node);
}

static void assert_redirect(const char *method, const char *target, const char *location)
{
    ASSERT_STATUS(send_with(method, target, NULL, NULL), 301);
    cr_assert_not_null(http_header(&response, "location"));
    cr_assert_str_eq(http_header(&response, "location"), location);
    assert_header_has("cache-control", "no-cache");
    assert_body("");
}

Test(console, path_without_the_slash_redirects_and_is_not_a_key)
{
    node_start(&node, NULL);
    assert_redirect("GET", "/ui", "./ui/");
    assert_redirect("HEAD", "/ui", "./ui/");
    assert_redirect("GET", "/ui?", "./ui/");
    assert_redirect("GET", "/ui?from=mail&a=%0d%0a//b?c", "./ui/?from=mail&a=%0d%0a//b?c");
    assert_redirect("GET", "/ui?\xc3\xbc", "./ui/?%C3%BC");

    ASSERT_STATUS(http_put(client, "/ui", "x", &response), 404);
    ASSERT_STATUS(send_with("DELETE", "/ui", NULL, NULL), 404);
    ASSERT_STATUS(send_with("POST", "/ui", NULL, NULL), 404);
    ASSERT_STATUS(http_put(client, "/uid", "x", &response), 204);
    ASSERT_STATUS(http_get(client, "/uid", &response), 200);
    assert_body("x");
    node_finish(&node);
}

Test(console, assets_are_immutable_and_fit_the_size_budget)
{
    static const struct {
        const char *pattern;
        const char *type;
    } kinds[] = {{SOURCES "*.js", "text/javascript"},
                 {SOURCES "*.css", "text/css"},
                 {SOURCES "*.svg", "image/svg+xml"}};
    size_t total_bytes;

    start_and_get_page();
    total_bytes = response.body_bytes;
    for (size_t kind = 0; kind < sizeof(kinds) / sizeof(kinds[0]); kind++) {
        glob_t found;

        cr_assert_eq(glob(kinds[kind].pattern, 0, NULL, &found), 0,
                     "run this test from the top of the source tree");
        for (size_t i = 0; i < found.gl_pathc; i++) {
            const char *path = found.gl_pathv[i];
            struct stat source;

            cr_assert_eq(stat(path, &source), 0);
            cr_assert_eq(get_file(path + strlen(SOURCES)), 200, "%s is not in files.c", path);
            cr_assert_eq(response.body_bytes, (size_t)source.st_size, "%s", path);
            assert_header_has("content-type", kinds[kind].type);
            assert_header_has("cache-control", "immutable");
            total_bytes += response.body_bytes;
        }
        globfree(&found);
    }
    cr_assert_lt(total_bytes, BUDGET_BYTES);
    node_finish(&node);
}

Test(console, nothing_else_is_served)
{
    static const char *const names[] = {
        "",        "app",           "app.js/",          "app.js%00",           "./app.js",
        "/app.js", "../../metrics", "%2e%2e/console.c", "../../../etc/passwd", "console.png"};

    start_and_get_page();
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        cr_assert_eq(get_file(names[i]), 404, "%s", names[i]);
        assert_error_body(404);
        assert_header_has("cache-control", "no-cache");
    }
    ASSERT_STATUS(http_get(client, "/ui/app.js", &response), 404);
    ASSERT_STATUS(http_get(client, "/ui/0123456789abcdef/app.js", &response), 404);
    ASSERT_STATUS(http_put(client, "/ui/", "x", &response), 404);
    node_finish(&node);
}
