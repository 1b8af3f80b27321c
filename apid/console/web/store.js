/*
 * Key operations of the console, implemented on the v3 API. This module does not use the DOM.
 *
 * A version is {key, value, revision, created, number, lease}. A deletion is {key, revision,
 * isDeleted}. Keys and values are byte strings (see bytes.js).
 *
 * Reads are serializable, so a node without a leader can still be browsed. Stale reads cannot cause
 * lost updates, because every write is a compare-and-set.
 *
 * Listings, searches and watches cover only the keys that the user may read (see access.js).
 */
import {access, clip, MIN_KEY, prefixEnd} from './access.js';
import {call, ServerError, stream} from './api.js';
import {filterFor} from './bytes.js';
import {leaseName} from './format.js';

const SHORT_PAGE_KEYS = 250;
const LONG_PAGE_KEYS = 5000;
const TXN_OPERATIONS = 100;
const DELETIONS_MAX = 1000;
const REVISIONS_SHOWN = 20;
const SPANS_PER_CALL = 100;
/** Lists of leases and of their keys come in one response, which may have many megabytes. */
const LIST_DEADLINE_MS = 120000;

/** Converts a range of access.js to the fields of a request. */
export const keysOf = ({key, end}) =>
    end === key + MIN_KEY ? {key: btoa(key)} : {key: btoa(key), range_end: btoa(end)};

export const versionOf = (kv) => kv ? {
    key: atob(kv.key),
    value: atob(kv.value ?? ''),
    revision: Number(kv.mod_revision),
    created: Number(kv.create_revision),
    number: Number(kv.version),
    lease: kv.lease,
} : null;

/** Converts an event of a watch. previous is the old value, if the event has it. */
export const changeOf = ({type, kv, prev_kv: old}) => ({
    ...type === 'DELETE'
        ? {key: atob(kv.key), revision: Number(kv.mod_revision), isDeleted: true} : versionOf(kv),
    previous: old && atob(old.value ?? ''),
});

const range = (request, signal) => call('kv/range', {serializable: true, ...request}, {signal});

/** Returns the key's version at revision (0 for the latest), or null if the key did not exist. */
export async function get(key, signal, revision = 0) {
    return versionOf((await range({key: btoa(key), revision}, signal)).kvs?.[0]);
}

/* ---- listing keys ---- */

/** Returns the first keys of a range, without values, and the total number of keys in the range. */
async function names(from, end, limit, signal) {
    const keys = [];
    let total = 0;

    for (const part of clip(await access.readable(), from, end)) {
        const wanted = keys.length < limit ? {limit: limit - keys.length} : {count_only: true};
        const {kvs = [], count = 0} =
            await range({...keysOf(part), ...wanted, keys_only: true}, signal);

        keys.push(...kvs.map(versionOf));
        total += Number(count);
    }
    return {keys, total};
}

/** Returns the folders that contain a key, outermost first. A leading slash is not a folder. */
export const foldersOf = (key) =>
    [...key.matchAll(/(?!^)\//g)].map(({index}) => key.slice(0, index + 1));

/**
 * Lists the first entries of a folder ('' for the root). An entry is a key version or {key,
 * isFolder, count}. rest is the number of keys after the last entry.
 *
 * A large subfolder is skipped with a count request instead of being read. However, each request
 * makes the node count all remaining keys, so for medium-sized subfolders a few long pages are
 * cheaper than many skips.
 */
export async function listFolder(prefix, limit, signal) {
    const entries = [];
    let pageKeys = SHORT_PAGE_KEYS;

    for (let from = prefix || MIN_KEY; ;) {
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

        from = last.isFolder ? prefixEnd(last.key) : last.key + MIN_KEY;
        if (last.isFolder) last.count = (await names(last.key, from, 1, signal)).total;
        pageKeys = last.count < LONG_PAGE_KEYS ? LONG_PAGE_KEYS : SHORT_PAGE_KEYS;
    }
}

/** Yields batches of the keys whose names contain text, in key order. */
async function* matching(text, signal) {
    const matches = filterFor(text);

    for (let from = MIN_KEY; ;) {
        const {keys, total} = await names(from, MIN_KEY, LONG_PAGE_KEYS, signal);

        yield keys.filter(({key}) => matches(key));
        if (keys.length === total) return;
        from = keys.at(-1).key + MIN_KEY;
    }
}

/** Returns the first keys whose names contain text, and whether there are more. */
export async function search(text, limit, signal) {
    const found = [];

    for await (const batch of matching(text, signal)) {
        if (found.push(...batch) > limit) break;
    }
    return {entries: found.slice(0, limit), hasMore: found.length > limit};
}

/* ---- watches and history ---- */

/** Returns the revision that this node has reached. */
export const currentRevision = async (signal) =>
    Number((await call('maintenance/status', {}, {signal})).header.revision);

/**
 * Yields the changes in the history that a watch selects, oldest first. The server responds to the
 * progress request once the watch has caught up, which marks the end of history. If its start is
 * compacted, throws an error with that compactRevision.
 */
export async function* replay(watch, signal) {
    const requests = [{create_request: {...watch, fragment: true}}, {progress_request: {}}];

    for await (const response of stream('watch', requests, signal)) {
        if (response.compact_revision) {
            throw Object.assign(new ServerError('required revision has been compacted'),
                {compactRevision: Number(response.compact_revision)});
        }
        if (response.canceled) throw new ServerError(response.cancel_reason);
        if (!response.created && !response.events) return;
        yield* (response.events ?? []).map(changeOf);
    }
}

/** Yields the uncompacted deletions in a range, oldest first. */
async function* deletions(keys, signal) {
    for (let from = 1; ;) {
        try {
            return yield* replay({...keys, start_revision: from, filters: ['NOPUT']}, signal);
        } catch (error) {
            if (!error.compactRevision) throw error;
            from = error.compactRevision + 1;
        }
    }
}

/** Adds a deletion to the summary of its revision, {revision, total, prefix}. */
function summarize(revisions, {key, revision}) {
    const summary = revisions.get(revision) ?? {revision, total: 0, prefix: key};

    while (!key.startsWith(summary.prefix)) summary.prefix = summary.prefix.slice(0, -1);
    summary.total++;
    revisions.set(revision, summary);
    if (revisions.size > DELETIONS_MAX) revisions.delete(revisions.keys().next().value);
}

/** Returns the latest deletions of the matching keys in a range, one per key. */
async function latestDeletions(part, matches, revisions, signal) {
    const latest = new Map();

    for await (const deletion of deletions(keysOf(part), signal)) {
        if (!matches(deletion.key)) continue;
        summarize(revisions, deletion);
        latest.delete(deletion.key);
        latest.set(deletion.key, deletion);
        if (latest.size > DELETIONS_MAX) latest.delete(latest.keys().next().value);
    }
    return [...latest.values()];
}

/**
 * Like search(), but finds deleted keys that were not recreated, most recently deleted first. Also
 * returns their total, which is a lower bound if isCapped, and the newest revisions that deleted
 * matching keys, as {revision, total, prefix, timeS}.
 */
export async function searchDeleted(text, limit, signal) {
    const matches = filterFor(text);
    const summaries = new Map();
    const found = [];
    let latest = [];

    for (const part of await access.readable()) {
        latest = latest.concat(await latestDeletions(part, matches, summaries, signal))
            .sort((a, b) => a.revision - b.revision).slice(-DELETIONS_MAX);
    }
    for (const rest = latest.toReversed(); rest.length > 0;) {
        const batch = rest.splice(0, TXN_OPERATIONS);
        const success = batch.map(({key}) =>
            ({request_range: {key: btoa(key), count_only: true, serializable: true}}));
        const {responses} = await call('kv/txn', {success}, {signal});

        found.push(...batch.filter((_, i) => !responses[i].response_range.count));
    }
    const revisions = [...new Set(found.map(({revision}) => revision))].slice(0, REVISIONS_SHOWN)
        .flatMap((revision) => summaries.get(revision) ?? []);
    const times = await timesOf(revisions.map(({revision}) => revision), signal);
    const isCapped = latest.length === DELETIONS_MAX;

    return {
        entries: found.slice(0, limit),
        hasMore: found.length > limit || isCapped,
        total: found.length,
        isCapped,
        revisions: revisions.map((each) => ({...each, timeS: times.get(each.revision)})),
    };
}

/** Returns the last deletion of a key before the given revision, or null. */
export async function lastDeletion(key, signal, before = Infinity) {
    let last = null;

    for await (const deletion of deletions({key: btoa(key)}, signal)) {
        if (deletion.revision >= before) break;
        last = deletion;
    }
    return last;
}

/** Returns the preceding version or deletion, or null if history contains none. */
export async function previous({key, revision, number}, signal) {
    if (number === 1) return lastDeletion(key, signal, revision);
    try {
        return await get(key, signal, revision - 1);
    } catch (error) {
        if (error.kind === 'compacted') return null;
        throw error;
    }
}

/** Returns the last version of a deleted key, or null if history contains none. */
export async function lastVersion(key, signal) {
    const deletion = await lastDeletion(key, signal);

    return deletion && previous(deletion, signal);
}

/**
 * Returns a Map from each revision to the Unix time in seconds at which it was written, or to null
 * if that is unknown. Reuses the times in known.
 */
export async function timesOf(revisions, signal, known = new Map()) {
    const times = new Map();
    let spans = [];

    for (const revision of [...new Set(revisions)].sort((a, b) => a - b)) {
        if (!known.get(revision) && !(revision <= Number(spans.at(-1)?.last_revision))) {
            ({spans = []} = await call('admin/times', {revision, limit: SPANS_PER_CALL}, {signal}));
        }
        const span = spans.find((each) => each.first_revision <= revision && revision <= each.last_revision);

        times.set(revision, known.get(revision) || (span ? Number(span.time_s) : null));
    }
    return times;
}

/* ---- writes ---- */

class LeaseEndedError extends ServerError {
    constructor(id) {
        super('lease not found');
        this.message = `Not applied: the lease ${leaseName(id)} has ended, and without it the key ` +
            'would never expire. To store the value anyway, copy it into a new key or a new edit.';
    }
}

/**
 * Compare-and-set: writes wanted, which is {value, lease} or null to delete the key, if the key is
 * still at version base (null if it must not exist). Returns {succeeded, current}, where current is
 * the key's version after the transaction. If the lease has ended, writes nothing and throws.
 */
export async function swap(name, base, wanted) {
    const key = btoa(name);
    const read = {request_range: {key}};
    const write = wanted === null
        ? {request_delete_range: {key}}
        : {request_put: {key, value: btoa(wanted.value), lease: wanted.lease}};
    const {succeeded = false, responses} = await call('kv/txn', {
        compare: [{key, target: 'MOD', result: 'EQUAL', mod_revision: base?.revision ?? 0}],
        success: [write, read],
        failure: [read],
    }).catch((error) => {
        throw error.kind === 'noLease' ? new LeaseEndedError(wanted.lease) : error;
    });

    return {succeeded, current: versionOf(responses.at(-1).response_range.kvs?.[0])};
}

/** Creates a key, without expiry if ttlSeconds is 0. Returns false if the key already exists. */
export async function create(key, value, ttlSeconds) {
    const lease = ttlSeconds ? (await call('lease/grant', {TTL: ttlSeconds})).ID : undefined;
    const {succeeded} = await swap(key, null, {value, lease});

    if (!succeeded && lease) await revokeLease(lease);
    return succeeded;
}

/* ---- leases; an ID is a decimal string, because a Number cannot hold 64 bits ---- */

/**
 * Returns the IDs of all leases, in the order in which they expire. A user who may not list them
 * gets the leases of the keys that the user may read.
 */
export async function listLeases(signal) {
    try {
        const {leases = []} = await call('lease/leases', {}, {signal, deadlineMs: LIST_DEADLINE_MS});

        return leases.map(({ID}) => ID);
    } catch (error) {
        if (!error.isDenied) throw error;
    }
    const ids = new Set();

    for await (const batch of searchLeases('', signal)) batch.forEach((id) => ids.add(id));
    return [...ids];
}

/** Returns {granted, left, keys} with TTLs in seconds, or null if the lease does not exist. */
export async function getLease(id, signal, {withKeys = false} = {}) {
    const {TTL = 0, grantedTTL, keys = []} = await call('lease/timetolive', {ID: id, keys: withKeys},
        {signal, deadlineMs: withKeys ? LIST_DEADLINE_MS : undefined});

    return TTL < 0 ? null : {granted: Number(grantedTTL), left: Number(TTL), keys: keys.map(atob)};
}

/** Yields batches of the leases of the keys whose names contain text. IDs may repeat. */
export async function* searchLeases(text, signal) {
    for await (const batch of matching(text, signal)) {
        yield batch.map(({lease}) => lease).filter(Boolean);
    }
}

/** Returns the prefix of a lock or an election if the key has the name of a lease's place in it. */
export function lockOf(key, lease) {
    const name = BigInt(lease).toString(16);

    return key.endsWith(`/${name}`) ? key.slice(0, -name.length) : null;
}

/** Returns the oldest key of a lock, which holds it, and the number of all its keys. */
export async function holderOf(lock, signal) {
    const {kvs, count = 0} = await range({...keysOf({key: lock, end: prefixEnd(lock)}), keys_only: true,
        limit: 1, sort_target: 'CREATE', sort_order: 'ASCEND'}, signal);

    return {holder: versionOf(kvs?.[0])?.key, total: Number(count)};
}

export const revokeLease = (id) => call('lease/revoke', {ID: id});
