/*
 * The Keys screen: the key tree, the selected key, and the watch that keeps both up to date.
 *
 * Watch events only mark views as stale, and a rate-limited loop reloads them. A burst of writes
 * therefore causes no burst of reads.
 */
import {access} from './access.js';
import {isAbort, isRemote, pause} from './api.js';
import {fromText, fromUrl, parseKey, showKey, toUrl} from './bytes.js';
import {Detail, pathOf} from './detail.js';
import {h, render} from './dom.js';
import {count, dateAndSecond, plural} from './format.js';
import {askToRevert} from './previews.js';
import {create, foldersOf} from './store.js';
import {Tree} from './tree.js';
import {Watch} from './watch.js';
import {badge, button, card, choice, confirmDialog, field, heading, icon} from './widgets.js';

const TYPING_MS = 150;
const RETRY_MS = 1000;
const DENIED_RETRY_MS = 10000;
const REFRESH_MS = 300;
/** After a reload, wait this many times its duration, to limit the load on the node. */
const BACKOFF_FACTOR = 5;
const BACKOFF_MAX_MS = 10000;

const goTo = (key) => location.assign(`#keys:${toUrl(key)}`);

/** What the user has chosen, for when they come back to the screen. */
const chosen = {text: '', scope: 'Current'};

class Keys {
    #signal;
    #tree;
    #detail = null;
    #detailController = null;
    #watchController = null;
    /** The views (tree, detail) that must be reloaded. */
    #stale = new Set();
    #typing = null;
    #filter = h('input', {type: 'search', 'aria-label': 'Filter', placeholder: 'Filter all keys',
        value: chosen.text});
    #isLive = h('input', {type: 'checkbox', checked: true});
    #outage = h('span');
    #feedLink = h('a.button', 'Changes in this folder');
    #scopes = h('div.grow');
    #pane = h('div.pane.stack');
    #idle = h('div.stack');

    constructor(element, signal) {
        this.#signal = signal;
        this.#tree = new Tree(signal, goTo, (revisions) => this.#drawIdle(revisions));
        this.#filter.oninput = () => {
            clearTimeout(this.#typing);
            this.#typing = setTimeout(() => this.#find(chosen.scope), TYPING_MS);
        };
        this.#isLive.onchange = () => this.#watch();
        document.addEventListener('visibilitychange', () => this.#watch(), {signal});
        access.addEventListener('change', () => {
            this.#invalidateAll();
            this.#watch();
        }, {signal});
        element.append(
            heading('Keys', 'Browse and edit keys and their history.', this.#outage, this.#feedLink,
                button([icon('plus'), 'New key'], () => this.#askToCreate(), {class: 'primary'})),
            h('div.browser',
                h('div.card.names', this.#filter,
                    h('div.bar', this.#scopes, h('label.check', this.#isLive, 'Watch')),
                    this.#tree.element),
                this.#pane));
        this.#drawIdle([]);
        this.#find(chosen.scope);
        this.#watch();
        this.#refresh();
    }

    /** Selects a key. The empty string clears the selection. */
    choose(key) {
        this.#detailController?.abort();
        this.#detailController = new AbortController();
        const signal = AbortSignal.any([this.#signal, this.#detailController.signal]);

        this.#tree.reveal(key);
        this.#feedLink.href = `#changes:${toUrl(foldersOf(key).at(-1) ?? '')}`;
        this.#feedLink.hidden = !key;
        this.#detail = key ? new Detail(key, signal, () => this.#invalidateAll()) : null;
        if (!key) {
            this.#pane.replaceChildren(this.#idle);
            return;
        }
        this.#pane.replaceChildren(
            h('a.back', {href: '#keys'}, '← All keys'), this.#detail.element);
        /* On a narrow screen, the detail view replaces the tree. */
        if (!this.#tree.element.offsetParent) this.#detail.title.focus();
        this.#detail.load();
    }

    /** Draws what is shown while no key is selected. revisions are those that deleted keys. */
    #drawIdle(revisions) {
        const rowOf = ({revision, total, prefix, timeS}) => h('li.bar',
            h('div.grow',
                h('p', total > 1 ? [`${plural(total, 'key')} `, prefix && 'below '] : null, h('span.mono', pathOf(prefix))),
                h('p.muted', `revision ${count(revision)} · ${timeS ? dateAndSecond(timeS) : 'time unknown'}`)),
            button('Bring back', () => askToRevert({prefix, target: revision - 1, isUndo: true, onlyDeletions: true},
                this.#signal),
                {'aria-label': `Bring back the keys of revision ${count(revision)}`}));

        render(this.#idle, revisions.length > 0
            ? card('Latest deletions', null, h('ol.history', revisions.map(rowOf)))
            : h('div.card.empty.muted', icon('key'), 'Select a key to see its value and its history.'));
    }

    #find(scope) {
        Object.assign(chosen, {scope, text: this.#filter.value});
        render(this.#scopes,
            choice('Which keys', ['Current', 'Deleted'], scope, (other) => this.#find(other)));
        return this.#tree.find({text: this.#filter.value, isDeleted: scope === 'Deleted'});
    }

    #invalidateAll() {
        if (this.#detail) this.#stale.add(this.#detail);
        this.#stale.add(this.#tree);
    }

    #onChange(change) {
        this.#tree.mark(change);
        if (change.key === this.#detail?.key) this.#stale.add(this.#detail);
        if (change.isDeleted || change.number === 1) this.#stale.add(this.#tree);
    }

    /**
     * Restarts the watch. Hidden tabs do not watch, because a browser allows only six connections
     * per host across all tabs.
     */
    async #watch() {
        this.#watchController?.abort();
        this.#watchController = new AbortController();
        const signal = AbortSignal.any([this.#signal, this.#watchController.signal]);
        const watch = new Watch();

        render(this.#outage);
        while (this.#isLive.checked && !document.hidden && !signal.aborted) {
            try {
                for await (const {changes} of watch.batches(signal)) {
                    render(this.#outage);
                    if (changes.length === 0) this.#invalidateAll();
                    changes.forEach((change) => this.#onChange(change));
                }
                return; /* No key is readable. A change of permissions restarts the watch. */
            } catch (error) {
                if (!isRemote(error)) throw error;
                if (error.isDenied) this.#invalidateAll();
                render(this.#outage, badge(
                    error.isDenied ? 'watch not permitted' : 'watch disconnected, retrying', 'warn'));
                await pause(error.isDenied ? DENIED_RETRY_MS : RETRY_MS);
            }
        }
    }

    async #refresh() {
        while (!this.#signal.aborted) {
            const startMs = performance.now();

            await Promise.all([...this.#stale].map((view) => this.#reload(view)));
            this.#tree.draw();
            const delayMs = REFRESH_MS + BACKOFF_FACTOR * (performance.now() - startMs);

            await pause(Math.min(delayMs, BACKOFF_MAX_MS));
        }
    }

    async #reload(view) {
        this.#stale.delete(view);
        try {
            await view.load();
            render(this.#outage);
        } catch (error) {
            if (isAbort(error)) return;
            if (!isRemote(error)) throw error;
            this.#stale.add(view);
            render(this.#outage, badge('refresh failed, retrying', 'warn'));
        }
    }

    #askToCreate() {
        const name = h('input.mono', {required: true, autocapitalize: 'off', spellcheck: 'false'});
        const value = h('textarea.mono', {rows: 5, spellcheck: 'false'});
        const ttl = h('input', {type: 'number', min: 1, placeholder: 'no expiry'});

        name.value = showKey(foldersOf(this.#detail?.key ?? '').at(-1) ?? '/');
        confirmDialog({
            title: 'New key',
            body: [
                field('Name', name, 'Slashes create folders. Use \\xNN for arbitrary bytes.'),
                field('Value', value),
                field('Time to live (seconds)', ttl),
            ],
            verb: 'Create',
            act: async () => {
                const key = parseKey(name.value);

                if (!await create(key, fromText(value.value), Number(ttl.value))) {
                    throw new Error('A key with this name already exists.');
                }
                this.#invalidateAll();
                goTo(key);
            },
        });
    }
}

export function openKeys(element, signal) {
    const keys = new Keys(element, signal);

    return (argument) => keys.choose(fromUrl(argument));
}
