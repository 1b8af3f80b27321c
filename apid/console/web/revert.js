/*
 * Plans and makes the writes of an undo or a revert. Uses no DOM.
 *
 * This module only collects the facts about each key. The node decides what to do with it, by the
 * rule of metastorectl (common/kv/revert_rule.h).
 */
import {MIN_KEY, prefixEnd} from './access.js';
import {call} from './api.js';
import {count} from './format.js';
import {currentRevision, getLease, keysOf, replay, versionOf} from './store.js';

/** The plan is kept in the page's memory. */
const KEYS_MAX = 50000;
const BYTES_MAX = 64 * 1024 * 1024;
const READ_KEYS = 32;
const DECIDED_KEYS = 1000;
/** The limits of one transaction, which are within a node's default limits. */
const WRITE_KEYS = 128;
const WRITE_BYTES = 1024 * 1024;
/** What a put adds to the history, beside its key and value. */
const PUT_BYTES = 56;
const WRITES = ['CREATE', 'UPDATE', 'DELETE'];

/**
 * @typedef {import('./watch.js').Change} Change
 *
 * @typedef {object} Step
 * @property {string} key
 * @property {Change | null} old The version at the target.
 * @property {Change | null} current The version at the preview.
 * @property {Record<string, unknown>} facts See RevertFacts in common/v3/revert.def.
 * @property {string} decision
 *
 * @typedef {object} Request
 * @property {string} prefix
 * @property {number} target The revision whose versions are written again.
 * @property {boolean} isUndo Takes back only the revision after the target, and not all since.
 * @property {boolean} [onlyDeletions] Of an undo: leaves the revision's other changes as they are.
 *
 * @typedef {(done: number, total: number) => void} Progress
 */

/** The change is one for metastorectl. */
export class TooLargeError extends Error {}

/** @type {(step: Step) => boolean} */
export const isWrite = ({decision}) => WRITES.includes(decision);

/** @type {<T>(items: T[], size: number) => T[][]} */
const chunksOf = (items, size) => Array.from({length: Math.ceil(items.length / size)},
    (_, i) => items.slice(i * size, (i + 1) * size));

/** @type {(a: Change | null, b: Change | null) => boolean} */
const isEquivalent = (a, b) => a?.value === b?.value && a?.lease === b?.lease;

/** @type {(step: Step) => number} */
const bytesOf = ({key, old}) => key.length + (old?.value?.length ?? 0) + PUT_BYTES;

export class RevertPlan {
    #request;
    #signal;
    #bytes = 0;
    /** @type {Step[]} The changed keys, in key order. */
    #candidates = [];
    /** The number of keys whose writes the node has acknowledged. */
    written = 0;

    /**
     * @param {Request} request
     * @param {AbortSignal} signal
     */
    constructor(request, signal) {
        this.#request = request;
        this.#signal = signal;
    }

    /** The keys that differ from their old versions. */
    get steps() {
        return this.#candidates.filter(({decision}) => decision !== 'NOTHING');
    }

    /** @param {Progress} progress */
    async build(progress) {
        const {target, isUndo} = this.#request;
        const preview = await currentRevision(this.#signal);
        /** @type {Map<string, boolean>} */
        const endedLeases = new Map();

        await call('admin/hold', {revision: target}, {signal: this.#signal});
        const changes = await this.#lastChanges(isUndo ? target + 1 : preview);

        for (const keys of chunksOf([...changes.keys()].sort(), READ_KEYS)) {
            const success = keys.flatMap((key) => [target, preview].map((revision) =>
                ({request_range: {key: btoa(key), revision, serializable: true}})));
            const {responses} = await call('kv/txn', {success}, {signal: this.#signal});

            for (const [i, key] of keys.entries()) {
                const [old, current] = [0, 1].map((n) => versionOf(responses[2 * i + n].response_range.kvs?.[0]));

                this.#charge((old?.value.length ?? 0) + (current?.value.length ?? 0));
                if (old?.lease && !endedLeases.has(old.lease)) {
                    endedLeases.set(old.lease, await getLease(old.lease, this.#signal) === null);
                }
                this.#candidates.push({key, old, current, decision: 'NOTHING', facts: {
                    kind: isUndo ? 'ONE_REVISION' : 'EVERYTHING',
                    existed: old !== null,
                    exists: current !== null,
                    has_old_value: old?.value === current?.value,
                    old_lease: old?.lease,
                    lease: current?.lease,
                    has_lost_lease: endedLeases.get(old?.lease),
                    has_newer_change: !isEquivalent(current, changes.get(key) ?? null),
                }});
            }
            progress(this.#candidates.length, changes.size);
        }
        await this.decide({dropsLostLeases: false});
    }

    /** @param {number} bytes */
    #charge(bytes) {
        this.#bytes += bytes;
        if (this.#bytes > BYTES_MAX) throw new TooLargeError('The values are too large for the console.');
    }

    /**
     * Returns each key's last change up to a revision.
     * @param {number} last
     * @returns {Promise<Map<string, Change>>}
     */
    async #lastChanges(last) {
        const {prefix, target, isUndo, onlyDeletions} = this.#request;
        const changes = new Map();
        /* The node rejects this unless the user may read all of it, so no change is taken back in part. */
        const keys = keysOf({key: prefix || MIN_KEY, end: prefixEnd(prefix)});

        for await (const change of replay({...keys, start_revision: target + 1}, this.#signal)) {
            if (change.revision > last) break;
            if (onlyDeletions && !change.isDeleted) continue;
            /* Only an undo needs the value, and its keys change once. */
            changes.set(change.key, isUndo ? change : null);
            if (isUndo) this.#charge(change.value?.length ?? 0);
            if (changes.size > KEYS_MAX) {
                throw new TooLargeError(`The console takes back at most ${count(KEYS_MAX)} keys.`);
            }
        }
        return changes;
    }

    /**
     * Sets the decisions, all at once.
     * @param {{dropsLostLeases: boolean}} options
     */
    async decide({dropsLostLeases}) {
        /** @type {string[]} */
        const all = [];

        for (const steps of chunksOf(this.#candidates, DECIDED_KEYS)) {
            const keys = steps.map(({facts}) => ({...facts, drops_lost_leases: dropsLostLeases}));

            all.push(...(await call('admin/decide-revert', {keys}, {signal: this.#signal})).decisions);
        }
        this.#candidates.forEach((step, i) => step.decision = all[i]);
    }

    /**
     * Makes the writes, each only if its key is as in the preview. A new plan continues after an
     * error.
     * @param {Progress} progress
     * @param {AbortSignal} signal Stops them before the next transaction.
     */
    async apply(progress, signal) {
        const {target} = this.#request;
        /* A key may refer to older ones. Kubernetes deletes an object whose owner is missing. */
        const writes = this.steps.filter(isWrite).sort((a, b) => (a.old?.created ?? 0) - (b.old?.created ?? 0));
        const {spare_bytes: spareBytes = 0} = await call('admin/hold', {revision: target});

        if (batchAt(writes, 0).length < writes.length) {
            if (writes.reduce((sum, step) => sum + bytesOf(step), 0) > Number(spareBytes)) {
                throw new TooLargeError('The writes would push the old versions out of the history.');
            }
            for (const steps of chunksOf(writes, WRITE_KEYS)) await commit(steps, []);
        }
        while (this.written < writes.length) {
            const steps = batchAt(writes, this.written);

            signal.throwIfAborted();
            await commit(steps, steps.map(operationOf));
            this.written += steps.length;
            /* The event follows the first write, so that a denied undo leaves none. */
            if (this.written === steps.length) {
                await call('admin/hold', {revision: target, reverted_keys: writes.length, reverted_to: target});
            }
            progress(this.written, writes.length);
        }
    }
}

/** @type {(writes: Step[], start: number) => Step[]} Returns the steps of one transaction. */
function batchAt(writes, start) {
    const steps = writes.slice(start, start + WRITE_KEYS);
    let bytes = 0;

    return steps.filter((step, i) => (bytes += step.key.length + bytesOf(step)) <= WRITE_BYTES || i === 0);
}

/** @type {(step: Step) => object} */
const operationOf = ({key, old, facts}) => old
    ? {request_put: {key: btoa(key), value: btoa(old.value ?? ''), lease: facts.has_lost_lease ? 0 : old.lease}}
    : {request_delete_range: {key: btoa(key)}};

/** @type {(steps: Step[], success: object[]) => Promise<void>} */
async function commit(steps, success) {
    const compare = steps.map(({key, current}) =>
        ({key: btoa(key), target: 'MOD', result: 'EQUAL', mod_revision: current?.revision ?? 0}));

    if (!(await call('kv/txn', {compare, success})).succeeded) {
        throw new Error('A key has changed since the preview.');
    }
}
