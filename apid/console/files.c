/*
 * Embeds the console's files. A macro cannot contain #embed, so each file is named twice.
 */
#include "apid/console/files.h"

static const uint8_t index_html[] = {
#embed "web/index.html"
};
static const uint8_t icon_svg[] = {
#embed "web/icon.svg"
};
static const uint8_t base_css[] = {
#embed "web/base.css"
};
static const uint8_t screens_css[] = {
#embed "web/screens.css"
};
static const uint8_t access_js[] = {
#embed "web/access.js"
};
static const uint8_t align_js[] = {
#embed "web/align.js"
};
static const uint8_t api_js[] = {
#embed "web/api.js"
};
static const uint8_t app_js[] = {
#embed "web/app.js"
};
static const uint8_t bytes_js[] = {
#embed "web/bytes.js"
};
static const uint8_t certificates_js[] = {
#embed "web/certificates.js"
};
static const uint8_t changes_js[] = {
#embed "web/changes.js"
};
static const uint8_t cluster_js[] = {
#embed "web/cluster.js"
};
static const uint8_t detail_js[] = {
#embed "web/detail.js"
};
static const uint8_t diff_js[] = {
#embed "web/diff.js"
};
static const uint8_t dom_js[] = {
#embed "web/dom.js"
};
static const uint8_t editor_js[] = {
#embed "web/editor.js"
};
static const uint8_t events_js[] = {
#embed "web/events.js"
};
static const uint8_t format_js[] = {
#embed "web/format.js"
};
static const uint8_t health_js[] = {
#embed "web/health.js"
};
static const uint8_t hex_js[] = {
#embed "web/hex.js"
};
static const uint8_t history_js[] = {
#embed "web/history.js"
};
static const uint8_t keys_js[] = {
#embed "web/keys.js"
};
static const uint8_t leases_js[] = {
#embed "web/leases.js"
};
static const uint8_t login_js[] = {
#embed "web/login.js"
};
static const uint8_t metrics_js[] = {
#embed "web/metrics.js"
};
static const uint8_t monitor_js[] = {
#embed "web/monitor.js"
};
static const uint8_t objects_js[] = {
#embed "web/objects.js"
};
static const uint8_t overview_js[] = {
#embed "web/overview.js"
};
static const uint8_t plot_js[] = {
#embed "web/plot.js"
};
static const uint8_t previews_js[] = {
#embed "web/previews.js"
};
static const uint8_t revert_js[] = {
#embed "web/revert.js"
};
static const uint8_t session_js[] = {
#embed "web/session.js"
};
static const uint8_t store_js[] = {
#embed "web/store.js"
};
static const uint8_t tenants_js[] = {
#embed "web/tenants.js"
};
static const uint8_t timeline_js[] = {
#embed "web/timeline.js"
};
static const uint8_t tree_js[] = {
#embed "web/tree.js"
};
static const uint8_t usage_js[] = {
#embed "web/usage.js"
};
static const uint8_t users_js[] = {
#embed "web/users.js"
};
static const uint8_t views_js[] = {
#embed "web/views.js"
};
static const uint8_t watch_js[] = {
#embed "web/watch.js"
};
static const uint8_t widgets_js[] = {
#embed "web/widgets.js"
};

#define ROW(name, extension, type)                         \
    {                                                      \
        #name "." #extension, RESPONSE_##type,             \
        {                                                  \
            name##_##extension, sizeof(name##_##extension) \
        }                                                  \
    }

const struct console_file console_page = ROW(index, html, HTML);
const struct console_file console_files[] = {
    ROW(icon, svg, SVG),       ROW(base, css, CSS),       ROW(screens, css, CSS),
    ROW(access, js, SCRIPT),   ROW(align, js, SCRIPT),    ROW(api, js, SCRIPT),
    ROW(app, js, SCRIPT),      ROW(bytes, js, SCRIPT),    ROW(certificates, js, SCRIPT),
    ROW(changes, js, SCRIPT),  ROW(cluster, js, SCRIPT),  ROW(detail, js, SCRIPT),
    ROW(diff, js, SCRIPT),     ROW(dom, js, SCRIPT),      ROW(editor, js, SCRIPT),
    ROW(events, js, SCRIPT),   ROW(format, js, SCRIPT),   ROW(health, js, SCRIPT),
    ROW(hex, js, SCRIPT),      ROW(history, js, SCRIPT),  ROW(keys, js, SCRIPT),
    ROW(leases, js, SCRIPT),   ROW(login, js, SCRIPT),    ROW(metrics, js, SCRIPT),
    ROW(monitor, js, SCRIPT),  ROW(objects, js, SCRIPT),  ROW(overview, js, SCRIPT),
    ROW(plot, js, SCRIPT),     ROW(previews, js, SCRIPT), ROW(revert, js, SCRIPT),
    ROW(session, js, SCRIPT),  ROW(store, js, SCRIPT),    ROW(tenants, js, SCRIPT),
    ROW(timeline, js, SCRIPT), ROW(tree, js, SCRIPT),     ROW(usage, js, SCRIPT),
    ROW(users, js, SCRIPT),    ROW(views, js, SCRIPT),    ROW(watch, js, SCRIPT),
    ROW(widgets, js, SCRIPT),
};
const size_t console_file_count = sizeof(console_files) / sizeof(console_files[0]);
