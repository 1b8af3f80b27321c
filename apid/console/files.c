/*
 * Embeds the console's files with the assembler's .incbin directive, so the build needs no code
 * generator.
 */
#include "apid/console/files.h"

/* The embedded files. Each entry has the form X(name, extension, type). */
#define FILES(X)            \
    X(icon, svg, SVG)       \
    X(base, css, CSS)       \
    X(screens, css, CSS)    \
    X(access, js, SCRIPT)   \
    X(align, js, SCRIPT)    \
    X(api, js, SCRIPT)      \
    X(app, js, SCRIPT)      \
    X(bytes, js, SCRIPT)    \
    X(cluster, js, SCRIPT)  \
    X(detail, js, SCRIPT)   \
    X(diff, js, SCRIPT)     \
    X(dom, js, SCRIPT)      \
    X(editor, js, SCRIPT)   \
    X(events, js, SCRIPT)   \
    X(format, js, SCRIPT)   \
    X(health, js, SCRIPT)   \
    X(hex, js, SCRIPT)      \
    X(history, js, SCRIPT)  \
    X(keys, js, SCRIPT)     \
    X(leases, js, SCRIPT)   \
    X(login, js, SCRIPT)    \
    X(metrics, js, SCRIPT)  \
    X(monitor, js, SCRIPT)  \
    X(overview, js, SCRIPT) \
    X(plot, js, SCRIPT)     \
    X(session, js, SCRIPT)  \
    X(store, js, SCRIPT)    \
    X(timeline, js, SCRIPT) \
    X(tree, js, SCRIPT)     \
    X(usage, js, SCRIPT)    \
    X(users, js, SCRIPT)    \
    X(views, js, SCRIPT)    \
    X(widgets, js, SCRIPT)

/* clang-format off */
#define EMBED(name, extension, type)                                    \
    __asm__(".pushsection .rodata\n"                                    \
            "web_" #name "_begin:\n"                                    \
            ".incbin \"apid/console/web/" #name "." #extension "\"\n"   \
            "web_" #name "_end:\n"                                      \
            ".popsection");                                             \
    extern const char web_##name##_begin[], web_##name##_end[];

#define DESCRIBE(name, extension, type) \
    {#name "." #extension, RESPONSE_##type, web_##name##_begin, web_##name##_end}
#define ROW(name, extension, type) DESCRIBE(name, extension, type),
/* clang-format on */

EMBED(index, html, HTML)
FILES(EMBED)

const struct console_file console_page = DESCRIBE(index, html, HTML);
const struct console_file console_files[] = {FILES(ROW)};
const size_t console_file_count = sizeof(console_files) / sizeof(console_files[0]);
