/*
 * Prints the server's option table or its metrics, as input for tests/docs/docs.py.
 *
 * "tables options" prints one line of tab-separated fields per option. "tables metrics" prints a
 * sample of /metrics that contains every metric. "tables etcd-flags" prints one line per flag of
 * etcd.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/config/options.h"
#include "common/status/metrics.h"
#include "common/status/metrics_render.h"
#include "common/status/tenant_metrics.h"
#include "supervisor/etcd/flags.h"

static int print_options(void)
{
    const struct ms_option *option;

    for (size_t i = 0; (option = ms_option_at(i)) != NULL; i++) {
        (void)printf("%s\t%s\t%s\t%" PRIu64 "\t%" PRIu64 "\t%d\t%d\t%s\t%s\n", option->name,
                     option->metavar, option->default_value, option->min, option->max,
                     (option->traits & (MS_OPTION_RELOADS | MS_OPTION_TLS)) != 0,
                     (option->traits & (MS_OPTION_NO_FILE | MS_OPTION_SHORTHAND)) == 0,
                     option->heading != NULL ? option->heading : "", option->help);
    }
    return 0;
}

static int print_etcd_flags(void)
{
    const struct etcd_flag *flag;

    for (size_t i = 0; (flag = etcd_flag_at(i)) != NULL; i++) {
        char description[ETCD_FLAG_DESCRIPTION_BYTES];

        etcd_flag_describe(flag, description);
        (void)printf("%s\t%s\t%s\n", flag->name,
                     flag->treatment == ETCD_REJECTED ? "" : flag->usual, description);
    }
    return 0;
}

static int print_metrics(void)
{
    static char text[1 << 18];
    struct ms_metrics_page *page;
    struct ms_err err = {0};
    size_t len_bytes;

    if (ms_metrics_page_create(NULL, &page, &err) != MS_OK) {
        (void)fprintf(stderr, "tables: %s\n", err.text);
        return 1;
    }
    /*
     * Record some sample values, because the per-member and per-request metrics appear in the
     * output only after a value has been recorded.
     */
    ms_metrics_set_members(ms_metrics_slot(page, MS_ROLE_RAFTD, 0),
                           &(struct ms_member_metrics){.id = 1}, 1);
    for (enum ms_route route = 0; route < MS_ROUTE_COUNT; route++) {
        ms_metrics_count_request(ms_metrics_slot(page, MS_ROLE_APID, 0), route, 200);
    }
    ms_metrics_observe_peer(ms_metrics_slot(page, MS_ROLE_RAFTD, 0), 1, 0);
    ms_metrics_rpc_started(ms_metrics_slot(page, MS_ROLE_APID, 0), 0);
    ms_metrics_count_blocked_call(page, MS_ROLE_RAFTD, 0);
    ms_metrics_count_blocked_call(page, MS_ROLE_STORAGED, 0);
    ms_metrics_count_blocked_call(page, MS_ROLE_APID, 0);
    len_bytes = ms_metrics_render(ms_metrics_slot(page, MS_ROLE_APID, 0), text, sizeof(text));
    ms_metrics_page_unmap(page);
#define PRINT_METRIC(name, type, value, help) \
    (void)printf("# HELP %s %s\n# TYPE %s %s\n%s{tenant=\"a\"} 0\n", name, help, name, type, name);
    MS_TENANT_METRIC_CATALOG(PRINT_METRIC)
#define PRINT_SUMMARY(name, condition, help) \
    (void)printf("# HELP %s %s\n# TYPE %s gauge\n%s 0\n", name, help, name, name);
    MS_TENANT_SUMMARY_CATALOG(PRINT_SUMMARY)
    return len_bytes >= sizeof(text) || fputs(text, stdout) == EOF;
}

int main(int argc, char *argv[])
{
    if (argc == 2 && strcmp(argv[1], "options") == 0) {
        return print_options();
    }
    if (argc == 2 && strcmp(argv[1], "metrics") == 0) {
        return print_metrics();
    }
    if (argc == 2 && strcmp(argv[1], "etcd-flags") == 0) {
        return print_etcd_flags();
    }
    (void)fputs("usage: tables options|metrics|etcd-flags\n", stderr);
    return 2;
}
