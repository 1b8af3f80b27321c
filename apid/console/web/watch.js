/*
 * Follows the changes below a prefix, across broken connections. Uses no DOM.
 */
import {access} from './access.js';
import {ServerError, stream} from './api.js';
import {changeOf, currentRevision, keysOf} from './store.js';

/**
 * @typedef {object} Change A version or a deletion of store.js.
 * @property {string} key
 * @property {number} revision
 * @property {string} [value]
 * @property {number} [number]
 * @property {number} [created]
 * @property {string} [lease]
 * @property {boolean} [isDeleted]
 * @property {string} [previous] The value before it, if that was asked for and is known.
 *
 * @typedef {object} Batch
 * @property {Change[]} changes Whole revisions, oldest first. None if the watch has just started.
 * @property {number} [missedUntil] Changes up to this revision were compacted before they arrived.
 * @property {number} [wentBackTo] The node now has another history, which the watch follows from here.
 */

/** The previous values of one revision beyond this size are left out. */
const PREVIOUS_BYTES_MAX = 32 * 1024 * 1024;

export class Watch {
    #options;
    /** @type {{keys: object, next: number}[] | null} Each readable range, and its next revision. */
    #ranges = null;
    /** The cluster, and its highest revision that a response has shown. */
    #seen = {cluster: '', revision: 0};

    /** @param {{prefix?: string, from?: number, withPrevious?: boolean}} options */
    constructor(options = {}) {
        this.#options = options;
    }

    /**
     * Yields each change once. If it throws, call it again to continue where it has stopped. It
     * returns at once if the user may read no such key. Different ranges are not ordered.
     * @param {AbortSignal} signal
     * @returns {AsyncGenerator<Batch>}
     */
    async* batches(signal) {
        if (!this.#ranges) {
            const next = this.#options.from ?? await currentRevision(signal) + 1;
            const parts = await access.readableWith(this.#options.prefix ?? '');

            this.#ranges = parts.map((/** @type {any} */ part) => ({keys: keysOf(part), next}));
        }
        const ranges = this.#ranges ?? [];

        while (ranges.length > 0) yield* this.#untilCompacted(ranges, signal);
    }

    /**
     * @param {{keys: object, next: number}[]} ranges
     * @param {AbortSignal} signal
     * @returns {AsyncGenerator<Batch>}
     */
    async* #untilCompacted(ranges, signal) {
        const requests = ranges.map(({keys, next}, i) => ({create_request: {
            ...keys, start_revision: next, watch_id: i + 1, prev_kv: this.#options.withPrevious,
            fragment: true, progress_notify: true,
        }}));
        /** @type {Change[][]} */
        const fragments = ranges.map(() => []);
        const previousBytes = ranges.map(() => 0);

        for await (const response of stream('watch', requests, signal)) {
            const i = response.watch_id - 1;
            const range = ranges[i];
            const {cluster_id: cluster = this.#seen.cluster} = response.header;
            const revision = Number(response.header.revision ?? 0);
            const hasGoneBack = response.created && this.#seen.cluster !== '' &&
                (cluster !== this.#seen.cluster || revision < this.#seen.revision);

            this.#seen = {cluster, revision: hasGoneBack ? revision : Math.max(revision, this.#seen.revision)};
            if (hasGoneBack) {
                ranges.forEach((each) => each.next = revision + 1);
                yield {changes: [], wentBackTo: revision};
                return;
            }
            if (response.compact_revision) {
                const compacted = Number(response.compact_revision);

                /* After a new login, the stream asks for its first revision again. */
                if (compacted < range.next) return;
                range.next = compacted + 1;
                yield {changes: [], missedUntil: compacted};
                return;
            }
            if (response.canceled) throw new ServerError(response.cancel_reason ?? 'the watch fell behind');
            if (response.created) {
                fragments[i] = [];
                yield {changes: []};
            } else if (!response.events) {
                range.next = Math.max(range.next, revision + 1);
            } else {
                if (fragments[i].length === 0) previousBytes[i] = 0;
                for (const event of response.events) {
                    const change = /** @type {Change} */ (changeOf(event));

                    previousBytes[i] += change.previous?.length ?? 0;
                    if (previousBytes[i] > PREVIOUS_BYTES_MAX) change.previous = undefined;
                    fragments[i].push(change);
                }
                const changes = response.fragment
                    ? [] : fragments[i].splice(0).filter((change) => change.revision >= range.next);

                if (changes.length === 0) continue;
                range.next = changes[changes.length - 1].revision + 1;
                yield {changes};
            }
        }
    }
}
