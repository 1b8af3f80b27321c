/*
 * Tests how LMDB's readers begin while the writer commits. The test replaces mdb_txn_renew()
 * to make the race happen.
 */
#include <dlfcn.h>

#include "common/memdb/memdb.h"
#include "storaged/engine/memory/private.h"
#include "tests/unit/storaged/store_of_engine.h"

static struct store store;
static unsigned commits_in_next_renew;

int mdb_txn_renew(MDB_txn *txn)
{
    int (*const next)(MDB_txn *) = dlsym(RTLD_NEXT, "mdb_txn_renew");
    const int code = next(txn);
    const unsigned commits = commits_in_next_renew;

    commits_in_next_renew = 0;
    for (unsigned i = 0; i < commits; i++) {
        apply_random_batch(&store, 1);
    }
    return code;
}

static void assert_read_sees_newest_commit(unsigned commits)
{
    const struct memory_engine *engine = (struct memory_engine *)store.engine;
    struct ms_memdb_read *read;
    struct ms_store_meta meta;

    MUST(ms_memdb_read_create(engine->db, &read, err));
    commits_in_next_renew = commits;
    cr_assert_eq(ms_memdb_read_begin(read), MS_OK);
    cr_assert_eq(ms_memdb_read_meta(read, &meta), MS_OK);
    cr_assert_eq(meta.applied, engine->meta.applied);
    ms_memdb_read_end(read);
    ms_memdb_read_destroy(read);
}

/* The second commit overwrites the meta page that the reader may still be copying. */
Test(readers, begin_again_if_commits_overtake_them)
{
    store_init(&store, &memory_kind, "begin_again_if_commits_overtake_them");
    for (unsigned commits = 0; commits <= 3; commits++) {
        assert_read_sees_newest_commit(commits);
        cr_assert_eq(commits_in_next_renew, 0);
    }
    store_fini(&store);
}
