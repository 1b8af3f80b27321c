/*
 * The detail view of one key: shows its value, lease and history, and edits, deletes or restores
 * it.
 *
 * Every write is conditional on the version that the user saw, so it never overwrites an unseen
 * change. A key that had a lease is written with it, or not at all.
 */
import {isRemote, pause} from './api.js';
import {showKey} from './bytes.js';
import {difference} from './diff.js';
import {h, render} from './dom.js';
import {Editor} from './editor.js';
import {count, duration, leaseName} from './format.js';
import {KeyHistory} from './history.js';
import {describe} from './objects.js';
import {session} from './session.js';
import {get, getLease, lastVersion, swap} from './store.js';
import {badge, button, card, confirmDialog, icon, notice, toast} from './widgets.js';

const LEASE_EVERY_MS = 1000;

/**
 * Maps each key to its unsaved edit, {editor, base, sent}. sent has the saves whose outcome is
 * unknown. Drafts survive navigation within the page, and other writes of their key.
 */
const drafts = new Map();

addEventListener('beforeunload', (event) => {
    if (drafts.size > 0 && !session.isClosed) event.preventDefault();
});

/** Isolates each path segment, so that right-to-left names do not reorder the path. */
export const pathOf = (key) => showKey(key).split(/(\/)/).map((part) => h('bdi', part));

export class Detail {
    #signal;
    #onwrite;
    #editor;
    #history;
    /** The latest known version. null if the key does not exist, undefined until loaded. */
    #current;
    /** The lease of the latest version that this view has seen, even if it was deleted since. */
    #lastLease;
    /** If the key is deleted: whether its last lease has ended, or undefined if that is unknown. */
    #hasExpired;
    #isSaving = false;
    #info = h('span.muted');
    #lease = h('span', {role: 'timer'});
    #conflict = h('div', {role: 'alert'});
    #actions = h('div.bar');
    #denial = h('div', {role: 'alert'});
    #valueCard;
    #historyCard;

    /** onwrite() is called after each write made by this view. Call load() to fetch the key. */
    constructor(key, signal, onwrite) {
        this.key = key;
        this.#signal = signal;
        this.#onwrite = onwrite;
        this.#history = new KeyHistory(key, signal, (version) => this.#askToRestore(version));
        this.#editor = drafts.get(key)?.editor ?? new Editor();
        this.#editor.onedit = () => this.#beginDraft();
        this.#editor.element.hidden = true;
        this.title = h('h2.mono.name', {tabindex: -1}, pathOf(key));
        this.#valueCard = h('section.card', {onkeydown: (event) => this.#onKey(event)},
            h('div', this.title, h('div.bar', this.#info, this.#lease)),
            this.#conflict, this.#editor.element, this.#actions);
        this.#historyCard = card('History', null, this.#history.element);
        this.element = h('div.stack', this.#denial, this.#valueCard, this.#historyCard);
        this.#countDown();
    }

    async load() {
        let denial = null;

        try {
            await this.#loadVersions();
        } catch (error) {
            if (!error.isDenied) throw error;
            denial = notice('bad', error.message, h('p.mono', pathOf(this.key)),
                drafts.has(this.key) && h('p', 'Your unsaved text is kept below.'));
        }
        render(this.#denial, denial);
        this.#historyCard.hidden = denial !== null;
        this.#valueCard.hidden = denial !== null && !drafts.has(this.key);
        if (denial && drafts.has(this.key)) this.#editor.element.hidden = false;
    }

    async #loadVersions() {
        const known = this.#current;
        const version = await get(this.key, this.#signal);

        await describe([version?.value], this.#signal);
        /* A write completed during the read, so the result may be stale. */
        if (this.#current !== known) return this.#loadVersions();
        this.#setCurrent(version);
        await this.#history.load(version);
        if (!version) await this.#explainDeletion();
    }

    async #explainDeletion() {
        const lease = this.#lastLease ?? drafts.get(this.key)?.base?.lease;

        try {
            this.#hasExpired = Boolean(lease) && await getLease(lease, this.#signal) === null;
        } catch (error) {
            /* Without a leader, the deletion stays unexplained. */
            if (!isRemote(error)) throw error;
        }
        this.#draw();
    }

    #conflictTitle() {
        if (this.#current) return 'Another client changed this key while you were editing.';
        if (this.#hasExpired) return 'This key was deleted while you were editing, and its lease has ended.';
        return this.#hasExpired === false
            ? 'Another client deleted this key while you were editing.'
            : 'This key was deleted while you were editing.';
    }

    /** Recognizes a save that has taken effect although its response was lost. */
    #adoptOwnSave() {
        const draft = drafts.get(this.key);
        const current = this.#current;
        const isOwn = ({base, value}) => current.value === value && current.number === (base?.number ?? 0) + 1;

        if (!current || !draft?.sent.some(isOwn)) return;
        Object.assign(draft, {base: current, sent: []});
        if (this.#editor.holds(current.value)) {
            drafts.delete(this.key);
            this.#editor.show(current.value);
        }
        toast(`Saved ${showKey(this.key)}. Only the response was lost.`);
    }

    #setCurrent(version) {
        if (version && version.revision !== this.#current?.revision && !drafts.has(this.key)) {
            this.#editor.show(version.value);
        }
        this.#current = version;
        if (version) [this.#lastLease, this.#hasExpired] = [version.lease, undefined];
        this.#draw();
    }

    /** Polls the node for the remaining TTL, because the lease may have been renewed. */
    async #countDown() {
        while (!this.#signal.aborted) {
            const next = pause(LEASE_EVERY_MS);
            const lease = this.#current?.lease;

            try {
                const left = lease && ((await getLease(lease, this.#signal))?.left ?? 0);

                render(this.#lease,
                    lease && badge([icon('clock'), `expires in ${duration(left)}`], 'warn'));
            } catch (error) {
                if (!isRemote(error)) throw error;
                render(this.#lease, badge('TTL unknown', 'warn'));
            }
            await next;
        }
    }

    #draw() {
        if (this.#isSaving) return; /* our own write would look like a conflict */
        this.#adoptOwnSave();
        const current = this.#current;
        const draft = drafts.get(this.key);
        const conflicts = Boolean(draft) && draft.base?.revision !== current?.revision;
        const lease = current?.lease && leaseName(current.lease);

        this.#editor.element.hidden = !current && !draft;
        render(this.#info, current
            ? `version ${count(current.number)} · revision ${count(current.revision)} · ` +
                `created at revision ${count(current.created)}`
            : ['This key does not exist.', this.#hasExpired && ' Its lease has ended.'],
        lease && [' · lease ', h('a.mono.whole', {href: `#leases:${lease}`}, lease)]);
        render(this.#conflict, conflicts && notice('warn', this.#conflictTitle(),
            'Your edit has not been saved. The change:',
            difference(draft.base?.value, current?.value),
            h('div.bar',
                button('Discard mine', () => this.#discard()),
                button('Overwrite with mine', () => this.#save(current), {class: 'bad'}))));
        render(this.#actions, (current || draft && !conflicts) && [
            button('Save', () => this.#save(draft.base),
                {class: 'primary', disabled: !draft || conflicts, title: 'Ctrl+Enter'}),
            button('Discard', () => this.#discard(), {disabled: !draft}),
            h('span.muted.grow', draft && 'unsaved changes'),
            current && button('Delete', () => this.#askToDelete(), {class: 'bad'}),
        ]);
    }

    #onKey({key, ctrlKey, metaKey}) {
        const draft = drafts.get(this.key);

        if (key === 'Enter' && (ctrlKey || metaKey) && draft) this.#save(draft.base);
    }

    #beginDraft() {
        if (drafts.has(this.key)) return;
        drafts.set(this.key, {editor: this.#editor, base: this.#current, sent: []});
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
            const lease = base ? base.lease : await this.#formerLease();

            const {sent} = drafts.get(this.key);

            sent.push({base, value});
            if (!await this.#write(base, {value, lease}, 'Saved')) sent.pop();
        } finally {
            this.#onwrite();
            this.#isSaving = this.#editor.element.inert = false;
            this.#draw();
        }
    }

    /** Returns the lease that the key had when it was deleted, or else when the edit began. */
    async #formerLease() {
        const {base} = drafts.get(this.key);
        const last = await lastVersion(this.key, this.#signal);

        return (last ? last.lease : this.#lastLease) ?? base?.lease;
    }

    /** Writes wanted, as swap() does, if the key is still at version base. Returns true if it was. */
    async #write(base, wanted, verb) {
        const {succeeded, current} = await swap(this.key, base, wanted);
        const undo = () => this.#replace(current, base, 'Reverted');
        const draft = verb !== 'Saved' && drafts.get(this.key);

        if (succeeded && draft) draft.base = current;
        this.#setCurrent(current);
        this.#onwrite();
        if (succeeded) {
            if (!draft) this.#discard();
            toast(`${verb} ${showKey(this.key)}${draft ? '. Your unsaved text is still in the editor.' : ''}`, {undo});
        }
        return succeeded;
    }

    async #replace(base, wanted, verb) {
        if (await this.#write(base, wanted, verb)) return;
        /* An earlier attempt may have lost its response. */
        if (this.#current?.value === wanted?.value) toast(`${showKey(this.key)} is already as you wanted it.`);
        else toast('Not applied: the key has changed in the meantime.', {tone: 'bad'});
    }

    #askToDelete() {
        const base = this.#current;

        confirmDialog({
            title: 'Delete this key?',
            body: [
                h('p.mono', pathOf(this.key)),
                h('p', 'You can restore it until its history is compacted',
                    base.lease ? ' or its lease ends.' : '.'),
            ],
            verb: 'Delete',
            isDangerous: true,
            act: () => this.#replace(base, null, 'Deleted'),
        });
    }

    #askToRestore(version) {
        const {revision, value} = version;
        const base = this.#current;
        const lease = base?.lease ?? version.lease;

        confirmDialog({
            title: `Restore the value from revision ${count(revision)}?`,
            body: [
                h('p', 'The value is written as a new version. Existing history is kept. ', lease
                    ? `The key will be deleted when the lease ${leaseName(lease)} ends.`
                    : 'The key will have no lease, so it will not expire.'),
                difference(base?.value, value),
            ],
            verb: 'Restore',
            act: () => this.#replace(base, {value, lease}, 'Restored'),
        });
    }
}
