/*
 * The history of one key: its versions and deletions, newest first, each with its time and a diff.
 *
 * History is read backward from the current version, so the cost does not depend on the total
 * number of versions.
 */
import {difference} from './diff.js';
import {h, render} from './dom.js';
import {count, dateAndSecond, size} from './format.js';
import {lineBytes} from './hex.js';
import {describe} from './objects.js';
import {lastDeletion, previous, timesOf} from './store.js';
import {badge, button, icon} from './widgets.js';

const PAGE_ENTRIES = 8;

export function kindOf({isDeleted, number}) {
    if (isDeleted) return badge('deleted', 'bad');
    return number === 1 ? badge('created', 'good') : badge('changed', 'accent');
}

export class KeyHistory {
    #key;
    #signal;
    #restore;
    #controller = null;
    /** Consecutive history entries. One extra entry is kept as the base of the last diff. */
    #entries = [];
    #limit = PAGE_ENTRIES;
    /** Maps a revision to whether the user expanded or collapsed its diff. */
    #opened = new Map();
    /** Cached diff of each entry. Comparing large values on every redraw would be too slow. */
    #differences = new WeakMap();
    #times = new Map();
    /** The version that the user compares all others with, or null for each one's predecessor. */
    #base = null;

    element = h('div.stack.tight', h('p.muted', 'Loading…'));

    /** restore(version) is called when the user chooses to restore an old value. */
    constructor(key, signal, restore) {
        this.#key = key;
        this.#signal = signal;
        this.#restore = restore;
        let width = lineBytes();

        addEventListener('resize', () => {
            if (width === lineBytes()) return;
            width = lineBytes();
            this.#differences = new WeakMap();
            if (this.#entries.length > 0) this.#draw();
        }, {signal});
    }

    /** Loads history back from current (null if the key is absent). Cancels any earlier load. */
    async load(current) {
        this.#controller?.abort();
        this.#controller = new AbortController();
        const signal = AbortSignal.any([this.#signal, this.#controller.signal]);
        const known = new Map(this.#entries.map(({revision}, i, all) => [revision, all[i + 1]]));
        const entries = [];
        let entry = current ?? await lastDeletion(this.#key, signal);

        while (entry && entries.push(entry) <= this.#limit) {
            entry = known.get(entry.revision) ?? await previous(entry, signal);
        }
        this.#times = await timesOf(entries.map(({revision}) => revision), signal, this.#times);
        await describe([this.#base, ...entries].map((each) => each?.value), signal);
        this.#entries = entries;
        this.#draw();
    }

    #draw() {
        const shown = this.#entries.slice(0, this.#limit);

        render(this.element,
            this.#base && h('div.bar',
                h('p.grow', `Each version is compared with revision ${count(this.#base.revision)}.`),
                button('Compare neighbors', () => this.#compareWith(null))),
            h('ol.history', shown.map((_, i) => this.#row(i))), this.#end());
    }

    #compareWith(base) {
        this.#base = base;
        this.#differences = new WeakMap();
        this.#draw();
    }

    #row(i) {
        const [entry, before] = this.#entries.slice(i);
        const name = `revision ${count(entry.revision)}`;
        const isOpen = this.#opened.get(entry.revision) ?? i === 0;
        const toggle = () => {
            this.#opened.set(entry.revision, !isOpen);
            this.#draw();
        };
        const timeS = this.#times.get(entry.revision);
        const [verb, wanted] = i === 0 ? ['Undo', before] : ['Restore', entry];

        return h('li.stack.tight',
            h('div.bar',
                button([icon(isOpen ? 'open' : 'closed'), name], toggle,
                    {class: 'quiet', 'aria-expanded': isOpen}),
                kindOf(entry),
                h('span.muted', timeS ? dateAndSecond(timeS) : 'time unknown'),
                h('span.muted.grow', !entry.isDeleted && size(entry.value.length)),
                !entry.isDeleted && this.#entries.length > 2 && button('Compare', () => this.#compareWith(entry),
                    {class: 'quiet', 'aria-label': `Compare with ${name}`}),
                wanted && !wanted.isDeleted &&
                    button(verb, () => this.#restore(wanted), {'aria-label': `${verb} ${name}`})),
            isOpen && this.#differenceOf(entry, this.#base ?? before));
    }

    #differenceOf(entry, before) {
        if (!this.#differences.has(entry)) {
            this.#differences.set(entry, difference(before?.value, entry.value));
        }
        return this.#differences.get(entry).cloneNode(true);
    }

    #end() {
        const oldest = this.#entries.at(-1);

        if (!oldest) return h('p.muted', 'This key has no history.');
        if (this.#entries.length > this.#limit) {
            return button('Show older', () => {
                this.#limit += PAGE_ENTRIES;
                return this.load(this.#entries[0]);
            });
        }
        return oldest.number !== 1 && h('p.muted', 'Older versions have been compacted.');
    }
}
