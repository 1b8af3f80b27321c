/*
 * read: metastorectl get and list.
 */
#include "supervisor/ctl/client/message.h"
#include "supervisor/ctl/client/scan.h"
#include "supervisor/ctl/keys/commands.h"

int ctl_get(struct task *task, struct ms_err *err)
{
    struct page page = {0};
    int rc = scan_page(&task->client, task_keys(task, false), &page, err);

    if (page.records.count > 0) {
        output_value(&task->output, &page.records.at[0]);
    } else if (rc == MS_OK) {
        rc = ms_err_set(err, MS_ENOENT, 0, "no key %s", task->arguments->operands[0]);
    }
    records_fini(&page.records);
    return rc;
}

static int count_keys(struct task *task, struct ms_err *err)
{
    json_t *request = message_with(task_keys(task, true), "count_only", json_true());
    struct page page = {0};
    int rc = scan_page(&task->client, request, &page, err);

    if (rc == MS_OK) {
        output_fields(&task->output, json_pack("{so}", "count", message_number(page.total)));
    }
    records_fini(&page.records);
    return rc;
}

int ctl_list(struct task *task, struct ms_err *err)
{
    const uint64_t limit = task->arguments->number[OPTION_LIMIT];
    const bool keys_only =
        arguments_has(task->arguments, OPTION_KEYS_ONLY) || task->output.format == OUTPUT_RAW;
    struct scan scan;
    int rc = MS_OK;

    if (arguments_has(task->arguments, OPTION_COUNT)) {
        return count_keys(task, err);
    }
    scan_init(&scan, &task->client,
              message_with(task_keys(task, true), "keys_only", json_boolean(keys_only)));
    for (uint64_t count = 0; rc == MS_OK && (limit == 0 || count < limit); count++) {
        const struct record *record = NULL;

        rc = scan_next(&scan, &record, err);
        if (record == NULL) {
            break;
        }
        if (record == scan.page.records.at) {
            output_fit(&task->output, &scan.page.records);
        }
        output_row(&task->output, record, !keys_only);
        rc = output_check(&task->output, err);
    }
    scan_fini(&scan);
    return rc;
}
