/*
 * The Leases screen: the list of leases (#leases), and one lease with all its keys (#leases:ID).
 *
 * The API returns all lease IDs in one response, and all keys of a lease in another. The screen
 * therefore loads details only for the leases that it shows, and reloads long lists less often.
 */
import {isAbort, isRemote, pause} from './api.js';
import {filterFor, toUrl} from './bytes.js';
import {pathOf} from './detail.js';
import {h, render} from './dom.js';
import {count, duration, leaseName, parseLease, plural} from './format.js';
import {monitor} from './monitor.js';
import {getLease, holderOf, listLeases, lockOf, revokeLease, searchLeases} from './store.js';
import {badge, button, card, choice, confirmDialog, heading, notice, pager, pageStart, table, tile,
    toast} from './widgets.js';

const PAGE_LEASES = 25;
const PAGE_KEYS = 100;
const KEYS_PER_ROW = 3;
const LOCKS_PER_LEASE = 10;
const TYPING_MS = 150;
const TICK_MS = 1000;
const RELOAD_MS = 3000;
/** After a search, wait this many times its duration, to limit the load on the node. */
const SEARCH_BACKOFF_FACTOR = 10;
const STALE_MS = 7000;
const KEYS_RETRY_MS = 15000;
/** A browser has six connections to a node, and the health check must not wait for one. */
const PARALLEL_CALLS = 2;

/** Returns the time at which to reload a list: 1 ms later for each of its items. */
const dueAfter = (items) => performance.now() + RELOAD_MS + items;
const isDue = (dueMs) => performance.now() >= dueMs;

/** What the user has chosen in the list, for when they come back to it. */
const chosen = {text: '', order: 'By ID', start: 0};

/** The recent results of holderOf(), by lock. The waiters of a lock share one request. */
const holders = new Map();

/** Returns true if a lease's key holds a lock, false if it waits for one, and otherwise undefined. */
async function holdsLock(key, lease, signal) {
    const lock = lockOf(key, lease);

    for (const [name, {dueMs}] of holders) {
        if (isDue(dueMs)) holders.delete(name);
    }
    try {
        if (lock !== null && !holders.has(lock)) {
            const {holder, total} = await holderOf(lock, signal);

            holders.set(lock, {holder, dueMs: performance.now() + TICK_MS + total});
        }
    } catch (error) {
        if (!error.isDenied) throw error;
        holders.set(lock, {dueMs: Infinity}); /* A denied request would fill the audit log. */
    }
    return holders.get(lock)?.holder && holders.get(lock).holder === key;
}

class Lease {
    /** The granted TTL in seconds. */
    granted = NaN;
    /** The first keys in key order, or null if they are not loaded. */
    keys = null;
    keyCount = NaN;
    /** Maps the first keys to the result of holdsLock(). */
    locks = new Map();
    /** The reason why the keys could not be loaded, or null. */
    keysError = null;
    isGone = false;
    #keysMax;
    #endMs = NaN;
    #timeDueMs = 0;
    #keysDueMs = 0;

    constructor(id, keysMax) {
        this.id = id;
        this.name = leaseName(id);
        this.#keysMax = keysMax;
    }

    /** The remaining TTL in seconds. An old value counts as unknown, because of renewals. */
    get left() {
        return isDue(this.#timeDueMs + STALE_MS)
            ? NaN : Math.ceil((this.#endMs - performance.now()) / 1000);
    }

    /** Loads what is due. If only the keys cannot be loaded, sets keysError instead of failing. */
    async load(signal) {
        if (!isDue(this.#timeDueMs) && this.left > 0) return;
        if (!isDue(this.#keysDueMs)) {
            this.#setTime(await getLease(this.id, signal));
            return;
        }
        try {
            const found = await getLease(this.id, signal, {withKeys: true});
            const keys = found?.keys.sort() ?? [];
            const locks = new Map();

            for (const key of keys.filter((each) => lockOf(each, this.id)).slice(0, LOCKS_PER_LEASE)) {
                locks.set(key, await holdsLock(key, this.id, signal));
            }
            this.#setTime(found);
            Object.assign(this,
                {keys: keys.slice(0, this.#keysMax), keyCount: keys.length, keysError: null, locks});
            this.#keysDueMs = dueAfter(keys.length);
        } catch (error) {
            if (!isRemote(error)) throw error;
            this.#setTime(await getLease(this.id, signal));
            Object.assign(this, {keys: null, keyCount: NaN, keysError: error});
            /* A denied request is not repeated, because it would fill the audit log. */
            this.#keysDueMs = error.isDenied ? Infinity : performance.now() + KEYS_RETRY_MS;
        }
    }

    #setTime(found) {
        this.isGone = found === null;
        this.granted = found?.granted;
        this.#endMs = performance.now() + found?.left * 1000;
        this.#timeDueMs = dueAfter(0);
    }

    /** Asks for confirmation with the current number of keys, and calls onrevoked() afterwards. */
    async askToRevoke(signal, onrevoked) {
        const now = new Lease(this.id, KEYS_PER_ROW);

        await now.load(signal);
        if (document.querySelector('dialog')) return; /* The button was pressed twice. */
        if (now.isGone) throw new Error(`The lease ${this.name} has expired or was revoked.`);
        confirmDialog({
            title: `Revoke the lease ${this.name}?`,
            body: [
                h('p', now.keysError ? 'All keys of this lease will be deleted.'
                    : `${plural(now.keyCount, 'key')} will be deleted.`,
                ' The client that holds the lease loses its locks and cannot renew the lease.'),
                now.keyCount > 0 && keyList(now.keys, (key) => h('span.mono', pathOf(key)),
                    now.keyCount > KEYS_PER_ROW && `and ${count(now.keyCount - KEYS_PER_ROW)} more`),
            ],
            verb: 'Revoke',
            isDangerous: true,
            act: async () => {
                await revokeLease(this.id);
                toast(`Revoked the lease ${this.name}.`);
                onrevoked();
            },
        });
    }
}

const keyLink = ({locks}) => (key) => [
    h('a.mono', {href: `#keys:${toUrl(key)}`}, pathOf(key)),
    locks.get(key) !== undefined && [' ', locks.get(key) ? badge('holds the lock', 'good') : badge('waiting')],
];
const keyList = (keys, show, rest) =>
    h('ul.lease-keys', keys.map((key) => h('li', show(key))), rest && h('li', rest));

/** Creates a search field that calls onchange(text) when the user pauses. */
function filterField(label, onchange, value = '') {
    const input = h('input', {type: 'search', 'aria-label': label, placeholder: label,
        spellcheck: 'false', autocapitalize: 'off', value});
    let typing;

    input.oninput = () => {
        clearTimeout(typing);
        typing = setTimeout(() => onchange(input.value), TYPING_MS);
    };
    return input;
}

/**
 * Calls view.load() and view.draw() once per second while the tab is visible, and shows a failure
 * in view.failure. Returns a function that starts the next round immediately.
 */
function keepCurrent(view, signal) {
    let wake;
    const loop = async () => {
        while (!signal.aborted) {
            const woken = new Promise((resolve) => wake = resolve);

            try {
                if (!document.hidden) await view.load();
                render(view.failure);
            } catch (error) {
                if (!isRemote(error)) throw error;
                render(view.failure, notice('warn', 'The leases cannot be loaded.',
                    `${error.reason} The page tries again automatically.`));
            }
            view.draw();
            await Promise.race([woken, pause(TICK_MS)]);
        }
    };

    loop();
    return () => wake();
}

class LeaseList {
    #signal;
    #reload;
    /** All leases as {id, name}, in the order in which they expire. null until loaded. */
    #all = null;
    #listDueMs = 0;
    #matches = [];
    #shown = [];
    /** The IDs of the leases that have a key that matches the filter. */
    #foundByKey = new Set();
    #search = null;
    #searchDueMs = 0;
    #searchedText = '';
    #orders = h('div');
    #status = h('p.muted', {role: 'status'});
    #body = h('div.stack.tight.leases');

    failure = h('div', {role: 'alert'});

    constructor(element, signal) {
        this.#signal = signal;
        element.replaceChildren(
            heading('Leases', 'When a lease expires or is revoked, its keys are deleted.',
                this.#orders),
            this.failure,
            h('section.card', filterField('Filter by lease ID or key', (text) => this.#find(text), chosen.text),
                this.#status, this.#body));
        this.#reload = keepCurrent(this, signal);
        this.draw();
    }

    async load() {
        if (isDue(this.#listDueMs)) {
            const ids = await listLeases(this.#signal);

            this.#all = ids.map((id) => ({id, name: leaseName(id)}));
            this.#listDueMs = dueAfter(ids.length);
            this.#select();
        }
        if (chosen.text && !this.#search && isDue(this.#searchDueMs)) this.#searchKeys();
        const waiting = [...this.#shown];

        await Promise.all(Array.from({length: PARALLEL_CALLS}, async () => {
            /* Skip the leases that the user has paged away from in the meantime. */
            for (let lease; (lease = waiting.shift());) {
                if (this.#shown.includes(lease)) await lease.load(this.#signal);
            }
        }));
        this.#drop(this.#shown.filter(({isGone}) => isGone));
    }

    /** Removes leases from the list without waiting for its next reload. */
    #drop(leases) {
        if (leases.length === 0) return;
        const ids = new Set(leases.map(({id}) => id));

        this.#all = this.#all.filter(({id}) => !ids.has(id));
        this.#select();
    }

    #find(text) {
        Object.assign(chosen, {text: text.trim(), start: 0});
        this.#foundByKey = new Set();
        this.#listDueMs = 0;
        this.#select();
        this.#reload();
        return this.#searchKeys();
    }

    /** Finds the leases of the matching keys. It is repeated, because a lock moves to other leases. */
    async #searchKeys() {
        this.#search?.abort();
        const search = this.#search = new AbortController();
        const signal = AbortSignal.any([this.#signal, search.signal]);
        const startMs = performance.now();
        const found = new Set();

        try {
            for await (const ids of chosen.text ? searchLeases(chosen.text, signal) : []) {
                const known = this.#foundByKey.size;

                ids.forEach((id) => [found, this.#foundByKey].forEach((set) => set.add(id)));
                if (this.#foundByKey.size > known) this.#select();
            }
            this.#foundByKey = found;
            this.#searchedText = chosen.text;
            this.#select();
        } catch (error) {
            /* load() reports a node that does not respond. */
            if (!isAbort(error) && !isRemote(error)) throw error;
        } finally {
            this.#searchDueMs = dueAfter(SEARCH_BACKOFF_FACTOR * (performance.now() - startMs));
            if (this.#search === search) this.#search = null;
            this.draw();
        }
    }

    /** Applies the filter and the order. */
    #select() {
        const text = chosen.text.toLowerCase();
        const exact = [text, parseLease(text)];

        this.#matches = (this.#all ?? []).filter(({id, name}) =>
            name.includes(text) || exact.includes(id) || this.#foundByKey.has(id));
        if (chosen.order === 'By ID') this.#matches.sort((a, b) => a.name < b.name ? -1 : 1);
        this.#turnTo(chosen.start);
    }

    #turnTo(start) {
        const known = new Map(this.#shown.map((lease) => [lease.id, lease]));

        if (this.#all) chosen.start = pageStart(start, PAGE_LEASES, this.#matches.length);
        this.#shown = this.#matches.slice(chosen.start, chosen.start + PAGE_LEASES)
            .map(({id}) => known.get(id) ?? new Lease(id, KEYS_PER_ROW));
        this.draw();
        if (this.#shown.some(({id}) => !known.has(id))) this.#reload();
    }

    #summary() {
        if (!this.#all) return this.failure.hasChildNodes() ? 'No leases are loaded.' : 'Loading…';
        const isPartial = monitor.node?.isRoot === false;
        const total = plural(this.#all.length, 'lease') + (isPartial ? ' that you may see' : '');
        const none = isPartial ? 'You may see no lease. Other users may have some.' : 'There are no leases.';

        if (!chosen.text) return this.#all.length > 0 ? total : none;
        return `Found ${count(this.#matches.length)} of ${total}.` +
            (this.#searchedText !== chosen.text ? ' Still searching the key names…' : '');
    }

    #row(lease) {
        const {name, keys, keyCount, keysError} = lease;
        const href = `#leases:${name}`;
        const attached = keyCount > 0 && keyList(keys, keyLink(lease),
            keyCount > keys.length && h('a', {href}, `all ${plural(keyCount, 'key')}`));

        return [
            h('a.mono', {href}, name),
            duration(lease.granted),
            duration(lease.left),
            keysError ? badge(keysError.isDenied ? 'not permitted' : 'cannot be loaded')
                : attached || h('span.muted', keys ? 'none' : '…'),
            button('Revoke', () => lease.askToRevoke(this.#signal, () => this.#drop([lease])),
                {class: 'bad', 'aria-label': `Revoke: lease ${name}`}),
        ];
    }

    draw() {
        const page = {start: chosen.start, perPage: PAGE_LEASES, total: this.#matches.length};

        render(this.#orders, choice('Order', ['By ID', 'By expiry'], chosen.order, (order) => {
            chosen.order = order;
            chosen.start = 0;
            this.#select();
        }));
        render(this.#status, this.#summary());
        render(this.#body,
            this.#shown.length > 0 && table(
                ['Lease', 'Granted TTL', 'Remaining TTL', 'Keys', 'Actions'],
                this.#shown.map((lease) => this.#row(lease))),
            pager('leases', page, (start) => this.#turnTo(start)));
    }
}

class LeaseDetail {
    #signal;
    #lease;
    #text = '';
    #start = 0;
    /** The keys that match the filter, and the list and the filter from which they were taken. */
    #selection = {};
    #top = h('div.stack');
    #keys = h('div.stack.tight');
    #card;

    failure = h('div', {role: 'alert'});

    constructor(element, signal, id) {
        this.#signal = signal;
        this.#lease = new Lease(id, Infinity);
        this.#card = card('Keys', null, filterField('Filter the keys', (text) => {
            this.#text = text;
            this.#start = 0;
            this.draw();
        }), this.#keys);
        element.replaceChildren(
            h('a', {href: '#leases'}, '← All leases'), this.failure, this.#top, this.#card);
        keepCurrent(this, signal);
        this.draw();
    }

    load() {
        return this.#lease.load(this.#signal);
    }

    #matches() {
        const {keys} = this.#lease;
        const text = this.#text;

        if (this.#selection.keys !== keys || this.#selection.text !== text) {
            this.#selection = {keys, text, matches: text ? keys.filter(filterFor(text)) : keys};
        }
        return this.#selection.matches;
    }

    #drawKeys() {
        const matches = this.#matches();
        const start = pageStart(this.#start, PAGE_KEYS, matches.length);

        render(this.#keys,
            h('p.muted', {role: 'status'}, `${plural(matches.length, 'key')} found`),
            keyList(matches.slice(start, start + PAGE_KEYS), keyLink(this.#lease)),
            pager('keys', {start, perPage: PAGE_KEYS, total: matches.length}, (next) => {
                this.#start = next;
                this.draw();
            }));
    }

    draw() {
        const lease = this.#lease;
        const revoke = () => lease.askToRevoke(this.#signal, () => location.assign('#leases'));

        render(this.#top,
            heading(['Lease ', h('code', lease.name)],
                `In the REST and JSON APIs, its ID is ${lease.id}.`,
                !lease.isGone && button('Revoke', revoke, {class: 'bad'})),
            lease.isGone
                ? notice('warn', 'This lease does not exist.', 'It may have expired.')
                : h('dl.tiles',
                    tile('Granted TTL', duration(lease.granted)),
                    tile('Remaining TTL', duration(lease.left)),
                    tile('Keys', count(lease.keyCount))),
            lease.keysError && notice('warn', 'The keys are not shown.', lease.keysError.reason));
        this.#card.hidden = lease.isGone || !lease.keyCount;
        if (!this.#card.hidden) this.#drawKeys();
    }
}

export function openLeases(element, signal) {
    let controller = null;

    return (argument) => {
        const id = parseLease(argument);

        controller?.abort();
        controller = new AbortController();
        const viewSignal = AbortSignal.any([signal, controller.signal]);

        if (id === null) new LeaseList(element, viewSignal);
        else new LeaseDetail(element, viewSignal, id);
    };
}
