/*
 * store: what the console asks about keys, in terms of the v3 API. Knows nothing of the page.
 *
 * A version is {key, value, revision, created, number, lease}, a deletion {key, revision,
 * isDeleted}; keys and values are bytes (bytes.js).
 *
 * Reads are local, so that a node without a leader can still be looked into. That harms no write:
 * each one is a compare-and-set.
 */
import {call, Refusal, stream} from './api.js';
import {filterFor} from './bytes.js';

const SHORT_PAGE_KEYS = 250;
const LONG_PAGE_KEYS = 5000;
const TXN_OPERATIONS = 100;
const DELETIONS_MAX = 1000;

/** The first key there can be; as the end of a range: none. */
const EDGE = '\0';
const EVERYTHING = {key: btoa(EDGE), range_end: btoa(EDGE)};

function prefixEnd(prefix) {
    const stem = prefix.replace(/\xff+$/, '');

    return stem ? stem.slice(0, -1) + String.fromCharCode(stem.at(-1).charCodeAt(0) + 1) : EDGE;
}

const versionOf = (kv) => kv ? {
    key: atob(kv.key),
    value: atob(kv.value ?? ''),
    revision: Number(kv.mod_revision),
    created: Number(kv.create_revision),
    number: Number(kv.version),
    lease: kv.lease,
} : null;

const changeOf = ({type, kv}) => type === 'DELETE'
    ? {key: atob(kv.key), revision: Number(kv.mod_revision), isDeleted: true}
    : versionOf(kv);

const range = (request, signal) => call('kv/range', {serializable: true, ...request}, {signal});

/** null: there is, or was, no such key. */
export async function get(key, signal, revision = 0) {
    return versionOf((await range({key: btoa(key), revision}, signal)).kvs?.[0]);
}

/* ---- names ---- */

/** The first keys of a range, without values, and how many it has. */
async function names(from, end, limit, signal) {
    const {kvs = [], count = 0} =
        await range({key: btoa(from), range_end: btoa(end), limit, keys_only: true}, signal);

    return {keys: kvs.map(versionOf), total: Number(count)};
}

/** The folders that a key lies in, outermost first. A leading slash makes none of its own. */
export const foldersOf = (key) =>
    [...key.matchAll(/(?!^)\//g)].map(({index}) => key.slice(0, index + 1));

/**
 * The first entries of a folder ('': the top): keys, and folders as {key, isFolder, count}; and how
 * many keys come behind them. A large folder is leapt over, not read. But each request has the node
 * count all that follows, so among folders of middle size few long pages cost less than many leaps.
 */
export async function level(prefix, limit, signal) {
    const entries = [];
    let pageKeys = SHORT_PAGE_KEYS;

    for (let from = prefix || EDGE; ;) {
        const {keys, total} = await names(from, prefixEnd(prefix), pageKeys, signal);

        for (const [i, version] of keys.entries()) {
            const folder = version.key.slice(0, version.key.indexOf('/', prefix.length || 1) + 1);

            if (folder === entries.at(-1)?.key) {
                entries.at(-1).count++;
            } else if (entries.length === limit) {
                return {entries, rest: total - i};
            } else {
                entries.push(folder ? {key: folder, isFolder: true, count: 1} : version);
            }
        }
        if (keys.length === total) return {entries, rest: 0};
        const last = entries.at(-1);

        from = last.isFolder ? prefixEnd(last.key) : last.key + EDGE;
        if (last.isFolder) last.count = (await names(last.key, from, 1, signal)).total;
        pageKeys = last.count < LONG_PAGE_KEYS ? LONG_PAGE_KEYS : SHORT_PAGE_KEYS;
    }
}

/** The first keys that have the text anywhere in their name, and whether there are more. */
export async function search(text, limit, signal) {
    const matches = filterFor(text);
    const found = [];

    for (let from = EDGE; ;) {
        const {keys, total} = await names(from, EDGE, LONG_PAGE_KEYS, signal);

        found.push(...keys.filter(({key}) => matches(key)));
        if (found.length > limit || keys.length === total) {
            return {entries: found.slice(0, limit), isCut: found.length > limit};
        }
        from = keys.at(-1).key + EDGE;
    }
}

/* ---- changes, past and future ---- */

/** Batches of changes to any key from now on. The first is empty: the watch has begun. */
export async function* changes(signal) {
    const request = {create_request: {...EVERYTHING, fragment: true}};

    for await (const answer of stream('watch', [request], signal)) {
        if (answer.canceled) throw new Refusal(answer.cancel_reason ?? 'the watch fell behind');
        yield (answer.events ?? []).map(changeOf);
    }
}

/**
 * The deletions in a range that history still has, oldest first. A request for progress is answered
 * when the watch has caught up, and so marks the end of the past.
 */
async function* deletions(keys, signal) {
    for (let from = 1; ;) {
        const watch = {...keys, start_revision: from, filters: ['NOPUT'], fragment: true};
        const requests = [{create_request: watch}, {progress_request: {}}];

        for await (const answer of stream('watch', requests, signal)) {
            if (answer.compact_revision) {
                from = Number(answer.compact_revision) + 1;
                break;
            }
            if (answer.canceled) throw new Refusal(answer.cancel_reason);
            if (!answer.created && !answer.events) return;
            yield* (answer.events ?? []).map(changeOf);
        }
    }
}

/** As search, of keys that were deleted and have not come back; the latest first. */
export async function searchDeleted(text, limit, signal) {
    const matches = filterFor(text);
    const latest = new Map();
    const found = [];

    for await (const deletion of deletions(EVERYTHING, signal)) {
        if (!matches(deletion.key)) continue;
        latest.delete(deletion.key);
        latest.set(deletion.key, deletion);
        if (latest.size > DELETIONS_MAX) latest.delete(latest.keys().next().value);
    }
    for (const rest = [...latest.values()].reverse(); rest.length > 0 && found.length <= limit;) {
        const batch = rest.splice(0, TXN_OPERATIONS);
        const success = batch.map(({key}) =>
            ({request_range: {key: btoa(key), count_only: true, serializable: true}}));
        const {responses} = await call('kv/txn', {success}, {signal});

        found.push(...batch.filter((_, i) => !responses[i].response_range.count));
    }
    return {
        entries: found.slice(0, limit),
        isCut: found.length > limit || latest.size === DELETIONS_MAX,
    };
}

/** The last deletion of a key before a revision, or null. */
export async function lastDeletion(key, signal, before = Infinity) {
    let last = null;

    for await (const deletion of deletions({key: btoa(key)}, signal)) {
        if (deletion.revision >= before) break;
        last = deletion;
    }
    return last;
}

/** The version or deletion before this one; null: history has none. */
export async function previous({key, revision, number}, signal) {
    if (number === 1) return lastDeletion(key, signal, revision);
    try {
        return await get(key, signal, revision - 1);
    } catch (error) {
        if (error.isCompacted) return null;
        throw error;
    }
}

/* ---- writes ---- */

/**
 * Gives a key a value (null: deletes it) if it is still at the version base (null: absent). It
 * keeps its lease. Returns whether that was done, and the version there is now.
 */
export async function swap(name, base, value, lease = base?.lease) {
    const key = btoa(name);
    const read = {request_range: {key}};
    const write = value === null
        ? {request_delete_range: {key}}
        : {request_put: {key, value: btoa(value), lease}};
    const {succeeded = false, responses} = await call('kv/txn', {
        compare: [{key, target: 'MOD', result: 'EQUAL', mod_revision: base?.revision ?? 0}],
        success: [write, read],
        failure: [read],
    });

    return {isDone: succeeded, now: versionOf(responses.at(-1).response_range.kvs?.[0])};
}

/** False: the key exists. ttlSeconds 0: it stays. */
export async function create(key, value, ttlSeconds) {
    const lease = ttlSeconds ? (await call('lease/grant', {TTL: ttlSeconds})).ID : undefined;
    const {isDone} = await swap(key, null, value, lease);

    if (!isDone && lease) await call('lease/revoke', {ID: lease});
    return isDone;
}

export async function secondsLeft(lease, signal) {
    return Number((await call('lease/timetolive', {ID: lease}, {signal})).TTL ?? 0);
}
