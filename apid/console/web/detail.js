/*
 * detail: one key: its value, its lease, its history, and all ways to change it.
 *
 * Every write names the version that its author has seen, so none overwrites what is unseen.
 */
import {isRemote, pause} from './api.js';
import {showKey} from './bytes.js';
import {difference} from './diff.js';
import {h, render} from './dom.js';
import {Editor} from './editor.js';
import {count, duration} from './format.js';
import {KeyHistory} from './history.js';
import {get, secondsLeft, swap} from './store.js';
import {ask, badge, button, card, icon, notice, toast} from './widgets.js';

const LEASE_EVERY_MS = 1000;

/** Unsaved edits by key, as {editor, base}. They outlast a look at other keys and screens. */
const drafts = new Map();

addEventListener('beforeunload', (event) => {
    if (drafts.size > 0) event.preventDefault();
});

/** Folders keep their order, also if their names are written from right to left. */
const pathOf = (key) => showKey(key).split(/(\/)/).map((part) => h('bdi', part));

export class Detail {
    #signal;
    #onwrite;
    #editor;
    #history;
    /** The newest version known; null: the key is absent; undefined: not read yet. */
    #current;
    #isSaving = false;
    #facts = h('span.muted');
    #lease = h('span', {role: 'timer'});
    #conflict = h('div', {role: 'alert'});
    #actions = h('div.bar');

    /** onwrite() is called after each write from here. Nothing is read until load. */
    constructor(key, signal, onwrite) {
        this.key = key;
        this.#signal = signal;
        this.#onwrite = onwrite;
        this.#history = new KeyHistory(key, signal, (version) => this.#askToRestore(version));
        this.#editor = drafts.get(key)?.editor ?? new Editor();
        this.#editor.onedit = () => this.#beginDraft();
        this.#editor.element.hidden = true;
        this.title = h('h2.mono.name', {tabindex: -1}, pathOf(key));
        this.element = h('div.stack',
            h('section.card', {onkeydown: (event) => this.#onKey(event)},
                h('div', this.title, h('div.bar', this.#facts, this.#lease)),
                this.#conflict, this.#editor.element, this.#actions),
            card('History', null, this.#history.element));
        this.#countDown();
    }

    async load() {
        const known = this.#current;
        const version = await get(this.key, this.#signal);

        /* The answer to a write may have overtaken this one. */
        if (this.#current !== known) return this.load();
        this.#take(version);
        return this.#history.load(version);
    }

    #take(version) {
        if (version && version.revision !== this.#current?.revision && !drafts.has(this.key)) {
            this.#editor.show(version.value);
        }
        this.#current = version;
        this.#draw();
    }

    /** The node is asked each time: the lease's holder may have renewed it. */
    async #countDown() {
        while (!this.#signal.aborted) {
            const next = pause(LEASE_EVERY_MS);
            const lease = this.#current?.lease;

            try {
                render(this.#lease, lease && badge([icon('clock'),
                    `expires in ${duration(await secondsLeft(lease, this.#signal))}`], 'warn'));
            } catch (error) {
                if (!isRemote(error)) throw error;
                render(this.#lease, badge('time to live is not known', 'warn'));
            }
            await next;
        }
    }

    #draw() {
        if (this.#isSaving) return; /* our own write would look like somebody else's */
        const current = this.#current;
        const draft = drafts.get(this.key);
        const clashes = Boolean(draft) && draft.base?.revision !== current?.revision;

        this.#editor.element.hidden = !current && !draft;
        render(this.#facts, current
            ? `version ${count(current.number)} · revision ${count(current.revision)} · ` +
                `created at revision ${count(current.created)}`
            : 'This key does not exist now.');
        render(this.#conflict, clashes && notice('warn',
            `Somebody else ${current ? 'changed' : 'deleted'} this key while you were editing.`,
            'Yours is not saved. This is what they did:',
            difference(draft.base?.value, current?.value),
            h('div.bar',
                button('Take theirs', () => this.#discard()),
                button('Overwrite with mine', () => this.#save(current), {class: 'bad'}))));
        render(this.#actions, current && [
            button('Save', () => this.#save(draft.base),
                {class: 'primary', disabled: !draft || clashes, title: 'Ctrl+Enter'}),
            button('Discard', () => this.#discard(), {disabled: !draft}),
            h('span.muted.grow', draft && 'not saved'),
            button('Delete', () => this.#askToDelete(), {class: 'bad'}),
        ]);
    }

    #onKey({key, ctrlKey, metaKey}) {
        const draft = drafts.get(this.key);

        if (key === 'Enter' && (ctrlKey || metaKey) && draft) this.#save(draft.base);
    }

    #beginDraft() {
        if (drafts.has(this.key)) return;
        drafts.set(this.key, {editor: this.#editor, base: this.#current});
        this.#draw();
    }

    #discard() {
        drafts.delete(this.key);
        if (this.#current) this.#editor.show(this.#current.value);
        this.#draw();
        this.title.focus();
    }

    async #save(base) {
        const value = this.#editor.read();

        if (value === null || this.#isSaving) return;
        this.#isSaving = this.#editor.element.inert = true;
        try {
            await this.#write(base, value, 'Saved');
        } finally {
            this.#isSaving = this.#editor.element.inert = false;
            this.#draw();
        }
    }

    /** Whether it was done. */
    async #write(base, value, verb) {
        const {isDone, now} = await swap(this.key, base, value);
        const undo = () => this.#replace(now, base?.value ?? null, 'Put back');

        this.#take(now);
        this.#onwrite();
        if (isDone) {
            this.#discard();
            toast(`${verb} ${showKey(this.key)}`, {undo});
        }
        return isDone;
    }

    async #replace(base, value, verb) {
        if (!await this.#write(base, value, verb)) {
            toast('Somebody else changed the key meanwhile, so nothing was done.', {tone: 'bad'});
        }
    }

    #askToDelete() {
        const base = this.#current;

        ask({
            title: 'Delete this key?',
            body: [
                h('p.mono', pathOf(this.key)),
                h('p', 'It can be brought back for as long as it is in history',
                    base.lease ? ', but without its time to live.' : '.'),
            ],
            verb: 'Delete',
            isDangerous: true,
            act: () => this.#replace(base, null, 'Deleted'),
        });
    }

    #askToRestore({revision, value, lease}) {
        const base = this.#current;

        ask({
            title: `Go back to the value of revision ${count(revision)}?`,
            body: [
                h('p', 'It is written as a new version; history stays as it is.',
                    lease && !base?.lease && ' The key had a time to live, and will have none.'),
                difference(base?.value, value),
            ],
            verb: 'Restore',
            act: () => this.#replace(base, value, 'Restored'),
        });
    }
}
