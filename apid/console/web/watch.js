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
 */

export class Watch {
    #options;
    /** @type {{keys: object, next: number}[] | null} Each readable range, and its next revision. */
    #ranges = null;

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

        for await (const response of stream('watch', requests, signal)) {
            const i = response.watch_id - 1;
            const range = ranges[i];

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
                range.next = Math.max(range.next, Number(response.header.revision) + 1);
            } else {
                for (const event of response.events) fragments[i].push(/** @type {Change} */ (changeOf(event)));
                const changes = response.fragment
                    ? [] : fragments[i].splice(0).filter(({revision}) => revision >= range.next);

                if (changes.length === 0) continue;
                range.next = changes[changes.length - 1].revision + 1;
                yield {changes};
            }
        }
    }
}
