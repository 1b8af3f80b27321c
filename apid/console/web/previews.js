/*
 * The dialogs that show a change of many keys before they make it: undo, revert and delete.
 */
import {MIN_KEY, prefixEnd} from './access.js';
import {call, isAbort, isRemote} from './api.js';
import {showKey} from './bytes.js';
import {pathOf} from './detail.js';
import {difference} from './diff.js';
import {h, render} from './dom.js';
import {count, plural} from './format.js';
import {describe} from './objects.js';
import {isWrite, RevertPlan, TooLargeError} from './revert.js';
import {badge, button, confirmDialog, icon, pager, pageStart, toast} from './widgets.js';

const PAGE_KEYS = 25;
const LOCK_WARNING = 'A client whose key in a lock or an election is deleted loses its place.';

/** @type {Record<string, [name: string, tone?: string, reason?: string]>} */
const DECISIONS = {
    CREATE: ['create', 'good'],
    UPDATE: ['update', 'accent'],
    DELETE: ['delete', 'bad'],
    SKIP_LOST_LEASE: ['skip', 'warn', 'its lease has ended'],
    CONFLICT: ['skip', 'warn', 'it has a newer change'],
};

/** @typedef {import('./revert.js').Request} Request */

/** @type {(request: Request) => string} Returns the advice for what the console cannot do. */
function adviceOf({prefix, target, isUndo}) {
    /* The command takes a pattern, which matches whole path segments unless it ends with a star. */
    const shown = showKey(prefix) + (prefix.endsWith('/') ? '' : '*');
    const operand = /^[\w/.-]+$/.test(shown) ? shown : `$'${shown.replace(/'|\\(?!x)/g, '\\$&')}'`;

    return `Run this command instead: metastorectl ${isUndo
        ? `undo ${target + 1} -- ${operand}` : `revert --to-revision ${target} -- ${operand}`}`;
}

/** @type {(error: any, request: Request) => Error} */
function explain(error, request) {
    if (error instanceof TooLargeError) return new Error(`${error.message} ${adviceOf(request)}`);
    return error.kind === 'compacted'
        ? new Error(`Revision ${count(request.target)} has been compacted. ` +
            'To take the old values from a backup, use metastorectl revert --from-backup.')
        : error;
}

class RevertPreview {
    #plan;
    #signal;
    #start = 0;
    /** @type {Set<string>} The keys whose differences are shown. */
    #opened = new Set();
    #summary = h('p', {role: 'status'});
    #list = h('div.stack.tight');
    #skips = h('input', {type: 'checkbox'});
    #drops = h('input', {type: 'checkbox'});
    #skipLabel = h('label.check', this.#skips, 'Leave the keys that have a newer change as they are');
    #deciding = Promise.resolve();

    /**
     * @param {RevertPlan} plan
     * @param {AbortSignal} signal
     */
    constructor(plan, signal) {
        this.#plan = plan;
        this.#signal = signal;
        this.#drops.onchange = () => {
            const dropsLostLeases = this.#drops.checked;

            return this.#deciding = this.#deciding.then(() => plan.decide({dropsLostLeases})).then(() => this.#draw());
        };
        this.body = [this.#summary, this.#list,
            plan.steps.some(({decision, current}) => decision === 'DELETE' && current?.lease) && h('p', LOCK_WARNING),
            this.#skipLabel, this.#has('SKIP_LOST_LEASE') &&
            h('label.check', this.#drops, 'Write the keys whose lease has ended, so that they never expire')];
        this.#draw();
    }

    /** @param {string} wanted */
    #has(wanted) {
        return this.#plan.steps.some(({decision}) => decision === wanted);
    }

    /** @param {import('./revert.js').Step} step */
    #row({key, old, current, decision}) {
        const [name, tone, reason] = DECISIONS[decision];
        const isOpen = this.#opened.has(key);
        const toggle = async () => {
            await describe([current?.value, old?.value], this.#signal);
            if (!this.#opened.delete(key)) this.#opened.add(key);
            this.#draw();
        };

        return h('li.stack.tight',
            h('div.bar.change',
                button(icon(isOpen ? 'open' : 'closed'), toggle,
                    {class: 'quiet', 'aria-expanded': isOpen, 'aria-label': `Differences of ${showKey(key)}`}),
                badge(name, tone), h('span.mono.grow', pathOf(key)), h('span.muted', reason)),
            isOpen && difference(current?.value, old?.value));
    }

    #draw() {
        /* The skipped keys come first, because the user must decide about them. */
        const steps = this.#plan.steps.sort((a, b) => Number(isWrite(a)) - Number(isWrite(b)));
        const byName = Map.groupBy(steps, ({decision}) => DECISIONS[decision][0]);
        const start = pageStart(this.#start, PAGE_KEYS, steps.length);

        render(this.#summary, ['create', 'update', 'delete', 'skip'].filter((name) => byName.has(name))
            .map((name) => `${count(byName.get(name)?.length)} to ${name}`).join(', '));
        render(this.#list,
            h('ol.history.preview', steps.slice(start, start + PAGE_KEYS).map((step) => this.#row(step))),
            pager('keys', {start, perPage: PAGE_KEYS, total: steps.length}, (/** @type {number} */ next) => {
                this.#start = next;
                this.#draw();
            }));
        this.#skipLabel.hidden = !this.#has('CONFLICT');
    }

    /**
     * @param {Request} request
     * @param {AbortSignal} signal
     */
    async apply(request, signal) {
        const plan = this.#plan;

        await this.#deciding;
        if (this.#has('CONFLICT') && !this.#skips.checked) {
            throw new Error('Some keys have a newer change. Undo that first, or leave them as they are.');
        }
        if (!plan.steps.some(isWrite)) throw new Error('Every key is skipped, so nothing can be restored.');
        this.#drops.disabled = true;
        try {
            await plan.apply((done, total) => render(this.#summary, `Wrote ${count(done)} of ${plural(total, 'key')}`),
                signal);
        } catch (/** @type {any} */ cause) {
            if (cause === signal.reason) {
                toast(`Stopped after ${plural(plan.written, 'key')}.`, /** @type {any} */ ({tone: 'warn'}));
                return;
            }
            const written = `Keys written so far: at least ${count(plan.written)}.`;

            throw new Error(cause.isDenied
                ? `You may not write all of these keys. ${written}`
                : `${explain(cause, request).message} ${written} To continue, close this preview and make a new one.`,
            {cause});
        }
        toast(`Returned ${plural(plan.written, 'key')} to revision ${count(request.target)}.`);
    }
}

/**
 * Shows the preview of an undo or a revert, and applies it if the user agrees.
 * @param {Request} request
 * @param {AbortSignal} signal
 */
export async function askToRevert(request, signal) {
    const {prefix, target, isUndo} = request;
    const plan = new RevertPlan(request, signal);
    const keys = prefix ? `the keys below ${showKey(prefix)}` : 'all keys';

    toast('Reading the history…');
    try {
        await plan.build((done, total) => toast(`Comparing ${count(done)} of ${plural(total, 'key')}…`));
    } catch (/** @type {any} */ error) {
        if (isAbort(error) || !(isRemote(error) || error instanceof TooLargeError)) throw error;
        toast('isDenied' in error ? `You may not read ${prefix ? 'all of ' : ''}${keys}. Enter a longer prefix.`
            : explain(error, request).message, /** @type {any} */ ({tone: 'bad'}));
        return;
    }
    if (plan.steps.length === 0) {
        toast(`Nothing to change: the keys are as at revision ${count(target)}.`);
        return;
    }
    document.getElementById('toast')?.replaceChildren();
    if (document.querySelector('dialog')) return; /* The button was pressed twice. */
    const preview = new RevertPreview(plan, signal);

    confirmDialog({
        title: isUndo
            ? `Undo ${request.onlyDeletions ? 'the deletions of ' : ''}revision ${count(target + 1)}${prefix && ` for ${keys}`}?`
            : `Revert ${keys} to revision ${count(target)}?`,
        body: preview.body,
        verb: isUndo ? 'Undo' : 'Revert',
        isDangerous: plan.steps.some(({decision}) => decision !== 'CREATE'),
        act: (/** @type {AbortSignal} */ closed) => preview.apply(request, closed),
    });
}

/**
 * Shows the keys that have a prefix, and deletes them if the user agrees.
 * @param {string} prefix
 * @param {AbortSignal} signal
 */
export async function askToDeletePrefix(prefix, signal) {
    const keys = {key: btoa(prefix || MIN_KEY), range_end: btoa(prefixEnd(prefix))};
    const found = await call('kv/range', {...keys, keys_only: true, limit: PAGE_KEYS}, {signal});
    /** @type {{key: string}[]} */
    const shown = found.kvs ?? [];
    const total = Number(found.count ?? 0);

    if (total === 0) {
        toast(`No key has the prefix ${showKey(prefix)}.`);
        return;
    }
    if (document.querySelector('dialog')) return;
    confirmDialog({
        title: `Delete ${plural(total, 'key')} with the prefix ${showKey(prefix)}?`,
        body: [
            h('ol.preview', {tabindex: 0, 'aria-label': 'Keys'}, shown.map(({key}) => h('li.mono', pathOf(atob(key)))),
                total > shown.length && h('li.muted', `and ${count(total - shown.length)} more`)),
            h('p', 'You can undo this until the history is compacted, except for keys whose lease ends. ',
                LOCK_WARNING),
        ],
        verb: 'Delete',
        isDangerous: true,
        async act() {
            const {succeeded, header, responses} = await call('kv/txn', {
                compare: [{...keys, target: 'CREATE', result: 'LESS', create_revision: Number(found.header.revision) + 1}],
                success: [{request_delete_range: keys}],
            });

            if (!succeeded) throw new Error('Nothing was deleted, because a key was created after this preview.');
            const deleted = Number(responses[0].response_delete_range.deleted ?? 0);
            /* The toast outlives the screen. */
            const undo = () => askToRevert({prefix, target: Number(header.revision) - 1, isUndo: true},
                new AbortController().signal);

            toast(`Deleted ${plural(deleted, 'key')}.`, /** @type {any} */ ({undo: deleted > 0 && undo}));
        },
    });
}
