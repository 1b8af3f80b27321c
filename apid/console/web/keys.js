/*
 * keys: the screen of keys: the tree beside the chosen key, and the watch that keeps both true.
 *
 * The watch only tells what is stale; that is then read again, at a pace of its own. So a storm of
 * writes causes no storm of reads, and a broken watch needs no place to resume from.
 */
import {isAbort, isRemote, pause} from './api.js';
import {fromText, fromUrl, parseKey, showKey, toUrl} from './bytes.js';
import {Detail} from './detail.js';
import {h, render} from './dom.js';
import {changes, create, foldersOf} from './store.js';
import {Tree} from './tree.js';
import {ask, badge, button, choice, field, heading, icon} from './widgets.js';

const TYPING_MS = 150;
const RETRY_MS = 1000;
const REFRESH_MS = 300;
/** After reading what was stale, the node is left alone for so many times as long. */
const REST_FACTOR = 5;
const REST_MAX_MS = 10000;

const goTo = (key) => location.assign(`#keys:${toUrl(key)}`);

class Keys {
    #signal;
    #tree;
    #detail = null;
    #detailLife = null;
    #watchLife = null;
    /** Of the tree and the detail, those that have to be read again. */
    #stale = new Set();
    #scope = 'Present';
    #typing = null;
    #filter = h('input', {type: 'search', 'aria-label': 'Filter', placeholder: 'Filter all keys'});
    #isLive = h('input', {type: 'checkbox', checked: true});
    #outage = h('span');
    #scopes = h('div.grow');
    #pane = h('div.pane.stack');

    constructor(element, signal) {
        this.#signal = signal;
        this.#tree = new Tree(signal, goTo);
        this.#filter.oninput = () => {
            clearTimeout(this.#typing);
            this.#typing = setTimeout(() => this.#find(this.#scope), TYPING_MS);
        };
        this.#isLive.onchange = () => this.#watch();
        document.addEventListener('visibilitychange', () => this.#watch(), {signal});
        element.append(
            heading('Keys', 'What is stored, and what was.', this.#outage,
                button([icon('plus'), 'New key'], () => this.#askToCreate(), {class: 'primary'})),
            h('div.browser',
                h('div.card.names', this.#filter,
                    h('div.bar', this.#scopes, h('label.check', this.#isLive, 'Watch')),
                    this.#tree.element),
                this.#pane));
        this.#find(this.#scope);
        this.#watch();
        this.#refresh();
    }

    /** '': none. */
    choose(key) {
        this.#detailLife?.abort();
        this.#detailLife = new AbortController();
        const signal = AbortSignal.any([this.#signal, this.#detailLife.signal]);

        this.#tree.reveal(key);
        this.#detail = key ? new Detail(key, signal, () => this.#doubtAll()) : null;
        if (!key) {
            this.#pane.replaceChildren(h('div.card.empty.muted', icon('key'),
                'Choose a key to see its value and its history.'));
            return;
        }
        this.#pane.replaceChildren(
            h('a.back', {href: '#keys'}, '← All keys'), this.#detail.element);
        /* On a phone the key takes the tree's place. */
        if (!this.#tree.element.offsetParent) this.#detail.title.focus();
        this.#detail.load();
    }

    #find(scope) {
        this.#scope = scope;
        render(this.#scopes,
            choice('Which keys', ['Present', 'Deleted'], scope, (other) => this.#find(other)));
        return this.#tree.find({text: this.#filter.value, isDeleted: scope === 'Deleted'});
    }

    #doubtAll() {
        if (this.#detail) this.#stale.add(this.#detail);
        this.#stale.add(this.#tree);
    }

    #note(change) {
        this.#tree.mark(change);
        if (change.key === this.#detail?.key) this.#stale.add(this.#detail);
        if (change.isDeleted || change.number === 1) this.#stale.add(this.#tree);
    }

    /** A hidden tab does not watch: a browser has six connections to a node for all its tabs. */
    async #watch() {
        this.#watchLife?.abort();
        this.#watchLife = new AbortController();
        const signal = AbortSignal.any([this.#signal, this.#watchLife.signal]);

        render(this.#outage);
        while (this.#isLive.checked && !document.hidden && !signal.aborted) {
            try {
                for await (const batch of changes(signal)) {
                    render(this.#outage);
                    if (batch.length === 0) this.#doubtAll();
                    batch.forEach((change) => this.#note(change));
                }
            } catch (error) {
                if (!isRemote(error)) throw error;
                render(this.#outage, badge('not watching: trying again', 'warn'));
                await pause(RETRY_MS);
            }
        }
    }

    async #refresh() {
        while (!this.#signal.aborted) {
            const startMs = performance.now();

            await Promise.all([...this.#stale].map((part) => this.#reload(part)));
            this.#tree.draw();
            const restMs = REFRESH_MS + REST_FACTOR * (performance.now() - startMs);

            await pause(Math.min(restMs, REST_MAX_MS));
        }
    }

    async #reload(part) {
        this.#stale.delete(part);
        try {
            await part.load();
            render(this.#outage);
        } catch (error) {
            if (isAbort(error)) return;
            if (!isRemote(error)) throw error;
            this.#stale.add(part);
            render(this.#outage, badge('out of date: trying again', 'warn'));
        }
    }

    #askToCreate() {
        const name = h('input.mono', {required: true, autocapitalize: 'off', spellcheck: 'false'});
        const value = h('textarea.mono', {rows: 5, spellcheck: 'false'});
        const ttl = h('input', {type: 'number', min: 1, placeholder: 'for ever'});

        name.value = showKey(foldersOf(this.#detail?.key ?? '').at(-1) ?? '/');
        ask({
            title: 'New key',
            body: [
                field('Name', name, 'Slashes make folders; \\xNN stands for any byte.'),
                field('Value', value),
                field('Time to live, in seconds', ttl),
            ],
            verb: 'Create',
            act: async () => {
                const key = parseKey(name.value);

                if (!await create(key, fromText(value.value), Number(ttl.value))) {
                    throw new Error('A key of this name exists already.');
                }
                this.#doubtAll();
                goTo(key);
            },
        });
    }
}

export function openKeys(element, signal) {
    const keys = new Keys(element, signal);

    return (argument) => keys.choose(fromUrl(argument));
}
