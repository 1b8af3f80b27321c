/*
 * The Changes screen: every change of a key, newest first, with undo and revert. #changes:PREFIX
 * narrows it.
 */
import {access} from './access.js';
import {isRemote, pause} from './api.js';
import {fromUrl, parseKey, showKey, toUrl} from './bytes.js';
import {pathOf} from './detail.js';
import {difference} from './diff.js';
import {h, render} from './dom.js';
import {count, dateAndSecond, plural} from './format.js';
import {kindOf} from './history.js';
import {describe} from './objects.js';
import {askToDeletePrefix, askToRevert} from './previews.js';
import {currentRevision, timesOf} from './store.js';
import {Watch} from './watch.js';
import {badge, button, heading, icon, notice, pager, pageStart} from './widgets.js';

const PAGE_CHANGES = 25;
/** Beyond these limits, the oldest changes are dropped. */
const CHANGES_MAX = 100000;
const BYTES_MAX = 64 * 1024 * 1024;
/** The feed begins with so many revisions from the history. */
const RECENT_REVISIONS = 1000;
/** A longer difference is shown on request. */
const OPEN_BYTES = {changed: 20000, other: 300};
const DRAW_MS = 300;
const RETRY_MS = 1000;
const DENIED_RETRY_MS = 10000;

/** @typedef {import('./watch.js').Change} Change */

/** @type {(change: Change) => number} */
const bytesOf = ({key, value = '', previous = ''}) => key.length + value.length + previous.length;

/** What the user has chosen, for when they come back to the screen. */
const chosen = {since: ''};

class Feed {
    #prefix;
    #signal;
    /** @type {Change[]} Oldest first. */
    #changes = [];
    #bytes = 0;
    /** @type {Map<number, number>} The number of changes in each revision. */
    #sizes = new Map();
    #from = 0;
    #hasStarted = false;
    /** The newest revision that was compacted before it was received, or 0. */
    #missedUntil = 0;
    #droppedUntil = 0;
    #hasGoneBack = false;
    /** @type {Change[] | null} The list as it was when the user paused it. */
    #paused = null;
    #start = 0;
    #isStale = true;
    /** The last drawing had to do without the times or the objects' texts. */
    #lacksDetails = false;
    /** @type {WeakMap<Change, boolean>} */
    #opened = new WeakMap();
    /** @type {WeakMap<Change, Node>} */
    #differences = new WeakMap();
    /** @type {Map<number, number | null>} */
    #times = new Map();
    #outage = h('div', {role: 'alert'});
    #list = h('section.card', {'aria-label': 'Changes'}, h('p.muted', 'Loading…'));

    element = h('div.stack', this.#outage, this.#list);

    /**
     * @param {string} prefix
     * @param {number} since The first revision to show, or 0 for the recent ones.
     * @param {AbortSignal} signal
     */
    constructor(prefix, since, signal) {
        this.#prefix = prefix;
        this.#from = since;
        this.#signal = signal;
        this.#receive();
        this.#keepDrawing();
    }

    async #receive() {
        /** @type {Watch | undefined} */
        let watch;

        while (!this.#signal.aborted) {
            try {
                if (!watch) {
                    const next = await currentRevision(this.#signal) + 1;

                    this.#from = Math.min(this.#from || Math.max(1, next - RECENT_REVISIONS), next);
                    watch = new Watch({prefix: this.#prefix, from: this.#from, withPrevious: true});
                }
                if (document.hidden) await nextVisibility(this.#signal);
                await this.#receiveWhileVisible(watch);
                if (document.hidden) continue;
                render(this.#outage, notice('warn', 'You may read no key with this prefix.'));
                this.#list.hidden = true;
                return;
            } catch (error) {
                if (!isRemote(error)) throw error;
                const {reason, isDenied} = /** @type {{reason: string, isDenied?: boolean}} */ (error);

                render(this.#outage, notice('warn', 'New changes are not arriving.', reason,
                    ' The feed tries again, and continues where it has stopped.'));
                await pause(isDenied ? DENIED_RETRY_MS : RETRY_MS);
            }
        }
    }

    /**
     * A browser allows only six connections to a host across all tabs, so a hidden one lets go.
     * @param {Watch} watch
     */
    async #receiveWhileVisible(watch) {
        const hidden = new AbortController();
        const signal = AbortSignal.any([this.#signal, hidden.signal]);

        document.addEventListener('visibilitychange', () => hidden.abort(), {signal});
        try {
            for await (const batch of watch.batches(signal)) {
                render(this.#outage);
                this.#add(batch);
            }
        } catch (error) {
            if (!hidden.signal.aborted) throw error;
        } finally {
            hidden.abort();
        }
    }

    /**
     * Forgets everything, because the same revisions may now stand for other changes.
     * @param {number} from
     */
    #startAgain(from) {
        [this.#changes, this.#sizes, this.#times] = [[], new Map(), new Map()];
        this.#bytes = this.#missedUntil = this.#droppedUntil = 0;
        this.#from = from;
        this.#hasGoneBack = true;
        this.#turnTo(0, false);
    }

    /** @param {import('./watch.js').Batch} batch */
    #add({changes, missedUntil = 0, wentBackTo}) {
        if (wentBackTo !== undefined) this.#startAgain(wentBackTo + 1);
        const all = this.#changes;
        const isInOrder = !(changes[0]?.revision < (all.at(-1)?.revision ?? 0));
        let dropped = 0;

        for (const change of changes) {
            all.push(change);
            this.#bytes += bytesOf(change);
            this.#sizes.set(change.revision, (this.#sizes.get(change.revision) ?? 0) + 1);
        }
        if (!isInOrder) all.sort((a, b) => a.revision - b.revision);
        /* Drop a tenth at once, because moving the array for each change would be slow. */
        if (all.length > CHANGES_MAX || this.#bytes > BYTES_MAX) {
            for (; all.length - dropped > 0.9 * CHANGES_MAX || this.#bytes > 0.9 * BYTES_MAX; dropped++) {
                if (all[dropped].revision > this.#droppedUntil) this.#sizes.delete(this.#droppedUntil);
                this.#droppedUntil = Math.max(this.#droppedUntil, all[dropped].revision);
                this.#bytes -= bytesOf(all[dropped]);
            }
            all.splice(0, dropped);
        }
        if (all.length === 0) this.#from = Math.max(this.#from, missedUntil + 1);
        this.#missedUntil = Math.max(this.#missedUntil, missedUntil);
        this.#hasStarted = this.#isStale = true;
    }

    async #keepDrawing() {
        for (; !this.#signal.aborted; await pause(DRAW_MS)) {
            if (this.#isStale && this.#hasStarted) await this.#draw();
        }
    }

    /** @param {Change} change */
    #isOpen(change) {
        const isChanged = !change.isDeleted && change.number !== 1;

        return this.#opened.get(change) ?? bytesOf(change) <= OPEN_BYTES[isChanged ? 'changed' : 'other'];
    }

    async #draw() {
        const all = this.#paused ?? this.#changes;
        const total = all.length;
        const start = pageStart(this.#start, PAGE_CHANGES, total);
        const page = all.slice(Math.max(0, total - start - PAGE_CHANGES), total - start)
            .sort((a, b) => b.revision - a.revision);

        if (this.#lacksDetails) this.#differences = new WeakMap();
        this.#isStale = this.#lacksDetails = false;
        try {
            this.#times = await timesOf(page.map(({revision}) => revision), this.#signal, this.#times);
            await describe(page.filter((change) => this.#isOpen(change))
                .flatMap(({value, previous}) => [value, previous]), this.#signal);
        } catch (error) {
            if (!isRemote(error)) throw error;
            this.#isStale = this.#lacksDetails = true;
        }
        render(this.#list,
            h('div.bar',
                h('p.muted.grow', `${plural(total, 'change')} since revision ${count(this.#from)}`),
                this.#paused && badge('paused', 'warn'),
                button(this.#paused ? 'Resume' : 'Pause', () => this.#turnTo(0, !this.#paused))),
            this.#hasGoneBack && notice('warn', 'The feed has started again.',
                'The node now belongs to another cluster, or is behind the changes that were shown.'),
            this.#missedUntil > 0 && notice('warn', 'Some history is missing.',
                `Changes up to revision ${count(this.#missedUntil)} were compacted before this page received them.`),
            this.#droppedUntil > 0 && notice('warn', 'The page is full.',
                `It has dropped changes up to revision ${count(this.#droppedUntil)}. Enter a longer prefix.`),
            h('ol.history', [...Map.groupBy(page, ({revision}) => revision)]
                .map(([revision, changes]) => this.#revision(revision, changes))),
            pager('changes', {start, perPage: PAGE_CHANGES, total},
                (/** @type {number} */ next) => this.#turnTo(next, true)));
    }

    /**
     * @param {number} start
     * @param {boolean} isPaused
     */
    #turnTo(start, isPaused) {
        this.#paused = isPaused ? this.#paused ?? [...this.#changes] : null;
        this.#start = start;
        this.#isStale = true;
    }

    /**
     * @param {number} revision
     * @param {Change[]} changes
     */
    #revision(revision, changes) {
        const name = `revision ${count(revision)}`;
        const timeS = this.#times.get(revision);
        const size = this.#sizes.get(revision) ?? 0;
        /** @type {(label: string, isUndo: boolean) => HTMLElement} */
        const action = (label, isUndo) => button(label,
            () => askToRevert({prefix: this.#prefix, target: revision - 1, isUndo}, this.#signal),
            {'aria-label': `${label} ${name}`});

        return h('li.stack.tight', {'data-identity': revision},
            h('div.bar', h('strong', name),
                h('span.muted.grow.whole', timeS ? dateAndSecond(timeS) : 'time unknown',
                    size > 1 && ` · ${plural(size, 'key')}`),
                h('div.bar', action('Undo', true), action('Revert to before', false))),
            changes.map((change) => this.#change(change)));
    }

    /** @param {Change} change */
    #change(change) {
        const {key, value, previous, number} = change;
        const isOpen = this.#isOpen(change);
        const toggle = () => {
            this.#opened.set(change, !isOpen);
            this.#turnTo(this.#start, true);
        };

        if (isOpen && !this.#differences.has(change)) {
            this.#differences.set(change, difference(previous, value));
        }
        return [
            h('div.bar.change',
                button(icon(isOpen ? 'open' : 'closed'), toggle,
                    {class: 'quiet', 'aria-expanded': isOpen, 'aria-label': `Differences of ${showKey(key)}`}),
                kindOf({isDeleted: change.isDeleted, number}), h('a.mono.grow', {href: `#keys:${toUrl(key)}`}, pathOf(key))),
            isOpen && number !== 1 && previous === undefined && h('p.muted', 'The previous value was not received.'),
            isOpen && this.#differences.get(change)?.cloneNode(true),
        ];
    }
}

/** @type {(signal: AbortSignal) => Promise<unknown>} */
const nextVisibility = (signal) =>
    new Promise((resolve) => document.addEventListener('visibilitychange', resolve, {signal, once: true}));

/**
 * Shows the screen in `element` until `signal` aborts. Returns the function that takes the prefix.
 * @param {HTMLElement} element
 * @param {AbortSignal} signal
 * @returns {(argument: string) => void}
 */
export function openChanges(element, signal) {
    const input = h('input.grow', {'aria-label': 'Prefix', placeholder: 'Prefix', spellcheck: 'false'});
    const since = h('input.since',
        {type: 'number', min: 1, 'aria-label': 'Since revision', placeholder: 'Since revision', value: chosen.since});
    const [tools, content] = [h('div.bar'), h('div')];
    let prefix = '';
    let controller = new AbortController();

    function show() {
        controller.abort();
        controller = new AbortController();
        tools.hidden = false;
        content.replaceChildren(
            new Feed(prefix, Number(chosen.since), AbortSignal.any([signal, controller.signal])).element);
        render(tools, prefix && button('Delete this prefix', () => askToDeletePrefix(prefix, signal), {class: 'bad'}));
    }

    /** @param {Event} event */
    function onsubmit(event) {
        event.preventDefault();
        chosen.since = since.value;
        if (parseKey(input.value) === prefix) show();
        else location.assign(`#changes:${toUrl(parseKey(input.value))}`);
    }

    element.append(
        heading('Changes', 'Every change of the keys with a prefix, newest first.', tools),
        h('form.bar', {onsubmit}, input, since, h('button', 'Show')), content);
    /* The button acts on the prefix that is shown, not on one that is being typed. */
    input.oninput = () => tools.hidden = parseKey(input.value) !== prefix;
    access.addEventListener('change', show, {signal});
    return (argument) => {
        prefix = fromUrl(argument);
        input.value = showKey(prefix);
        show();
    };
}
