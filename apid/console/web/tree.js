/*
 * The key tree. Shows keys by folder, or as a flat list of search results.
 *
 * Only the first entries of open folders are loaded, so the page size does not depend on the size
 * of the store. Keyboard navigation follows the tree pattern of the WAI-ARIA Authoring Practices.
 */
import {access} from './access.js';
import {showKey} from './bytes.js';
import {h, render} from './dom.js';
import {count, plural} from './format.js';
import {askToLogIn} from './login.js';
import {session} from './session.js';
import {foldersOf, listFolder, search, searchDeleted} from './store.js';
import {badge, button, icon} from './widgets.js';

const PAGE_ENTRIES = 100;
const FOUND_MAX = 200;
const MARK_MS = 8000;
const MARKS_MAX = 5000;
const REVEALED_DEPTH = 32;

/** The row id includes the kind of row, because a key can have the same name as a folder. */
const idOf = ({key, isFolder, rest}) => `${rest ? 'more' : isFolder ? 'folder' : 'key'} ${key}`;

function glyphOf({rest, isFolder, isDeleted, lease}, isOpen) {
    if (rest) return 'plus';
    if (isFolder) return isOpen ? 'open' : 'closed';
    if (isDeleted) return 'cross';
    return lease ? 'clock' : 'key';
}

/** Maps each open folder to the number of entries shown. It outlives a visit to another screen. */
const openFolders = new Map([['', PAGE_ENTRIES]]);

export class Tree {
    #signal;
    #onchoose;
    #ondeletions;
    #controller = null;
    #query = {text: '', isDeleted: false};
    #open = openFolders;
    /** Entries from store.js, or {key, rest} for a "more keys" row. Each has parent and depth. */
    #rows = [];
    /** Maps a row id to its recent-change badge, {text, untilMs}. */
    #marks = new Map();
    #cursorId = null;
    #chosenId = null;
    #list = h('div.tree', {role: 'tree', 'aria-label': 'Keys', tabindex: 0, hidden: true});
    #note = h('p.muted', {role: 'status'}, 'Loading…');

    element = h('div.stack.tight', this.#list, this.#note);

    /** ondeletions() gets the revisions of searchDeleted(), or none, after each load. */
    constructor(signal, onchoose, ondeletions) {
        this.#signal = signal;
        this.#onchoose = onchoose;
        this.#ondeletions = ondeletions;
        this.#list.onkeydown = (event) => this.#onKey(event);
    }

    find(query) {
        this.#query = query;
        render(this.#note, 'Searching…');
        return this.load();
    }

    /** Selects a key ('' for none) and opens its parent folders. */
    async reveal(key) {
        const closed = foldersOf(key).slice(0, REVEALED_DEPTH)
            .filter((folder) => !this.#open.has(folder));

        this.#chosenId = idOf({key});
        if (key) this.#cursorId = this.#chosenId;
        closed.forEach((folder) => this.#open.set(folder, PAGE_ENTRIES));
        this.draw();
        if (closed.length > 0) await this.load();
    }

    /** Records a change, so that the next draw shows a badge for it. */
    mark({key, number, isDeleted}) {
        const untilMs = Date.now() + MARK_MS;
        const note = (id, text) => {
            if (this.#marks.size < MARKS_MAX || this.#marks.has(id)) {
                this.#marks.set(id, {text, untilMs});
            }
        };

        for (const folder of foldersOf(key)) {
            note(idOf({key: folder, isFolder: true}), 'changed');
            if (!this.#open.has(folder) && !this.#isSearch) return;
        }
        note(idOf({key}), isDeleted ? 'deleted' : number === 1 ? 'new' : 'changed');
    }

    get #isSearch() {
        return this.#query.text !== '' || this.#query.isDeleted;
    }

    /** Reloads all visible rows. Cancels any earlier load. */
    async load() {
        this.#controller?.abort();
        this.#controller = new AbortController();
        const signal = AbortSignal.any([this.#signal, this.#controller.signal]);

        try {
            await this.#loadRows(signal);
        } catch (error) {
            if (!error.isDenied) throw error;
            this.#rows = [];
            this.#ondeletions([]);
            render(this.#note, error.message, ' ',
                !session.token && button('Log in', () => askToLogIn({isRequired: false})));
        }
        this.draw();
    }

    async #loadRows(signal) {
        if (this.#isSearch) {
            const {text, isDeleted} = this.#query;
            const [find, what] = isDeleted ? [searchDeleted, 'deleted key'] : [search, 'key'];
            const {entries, hasMore, total = 0, isCapped, revisions = []} = await find(text, FOUND_MAX, signal);

            this.#rows = entries.map((entry) => ({...entry, parent: '', depth: 0}));
            render(this.#note, isCapped && 'At least ', `${plural(Math.max(total, entries.length), what)} found.`,
                total > entries.length && ` The newest ${count(entries.length)} are shown.`,
                hasMore && ' Narrow the filter to see the rest.');
            this.#ondeletions(revisions);
        } else {
            this.#ondeletions([]);
            this.#rows = await this.#rowsOf('', 0, signal);
            render(this.#note, access.isLimited
                ? 'Only the keys that you may read are shown.'
                : this.#rows.length === 0 && 'There are no keys yet.');
        }
    }

    async #rowsOf(parent, depth, signal) {
        const {entries, rest} = await listFolder(parent, this.#open.get(parent), signal);

        if (rest > 0) entries.push({key: parent, rest});
        const rows = await Promise.all(entries.map(async (entry) => [
            {...entry, parent, depth},
            this.#isOpen(entry) ? await this.#rowsOf(entry.key, depth + 1, signal) : [],
        ]));

        return rows.flat(2);
    }

    #isOpen({key, isFolder = false}) {
        return isFolder && this.#open.has(key);
    }

    get #cursor() {
        return Math.max(0, this.#rows.findIndex((row) => idOf(row) === this.#cursorId));
    }

    draw() {
        const cursor = this.#cursor;

        for (const [id, {untilMs}] of this.#marks) {
            if (untilMs < Date.now()) this.#marks.delete(id);
        }
        render(this.#list, this.#rows.map((row, i) => this.#item(row, i, i === cursor)));
        this.#list.classList.toggle('found', this.#isSearch);
        this.#list.hidden = this.#rows.length === 0;
        this.#list.setAttribute('aria-activedescendant', `row-${cursor}`);
    }

    #item(row, i, hasCursor) {
        const isOpen = this.#isOpen(row);
        const mark = !isOpen && this.#marks.get(idOf(row));
        const attributes = {
            id: `row-${i}`,
            role: 'treeitem',
            class: hasCursor && 'cursor',
            'aria-level': row.depth + 1,
            'aria-expanded': row.isFolder && isOpen,
            'aria-selected': idOf(row) === this.#chosenId,
            onclick: () => this.#activate(row),
        };

        return h('div', attributes,
            Array.from({length: row.depth}, () => h('span.indent')),
            icon(glyphOf(row, isOpen)),
            row.rest
                ? h('span.label.muted', plural(row.rest, 'more key'))
                : h('span.label.mono', {title: showKey(row.key)},
                    showKey(row.key.slice(row.parent.length) || row.key)),
            mark && badge(mark.text, 'warn'),
            row.isFolder && h('small.muted', count(row.count)));
    }

    #activate(row) {
        this.#cursorId = idOf(row);
        if (row.rest) {
            this.#open.set(row.key, (this.#open.get(row.key) ?? 0) + PAGE_ENTRIES);
        } else if (!row.isFolder) {
            this.#onchoose(row.key);
            return;
        } else if (!this.#open.delete(row.key)) {
            this.#open.set(row.key, PAGE_ENTRIES);
        }
        this.draw();
        this.load();
    }

    #moveTo(i) {
        if (!this.#rows[i]) return;
        this.#cursorId = idOf(this.#rows[i]);
        this.draw();
        this.#list.children[i].scrollIntoView({block: 'nearest'});
    }

    #onKey(event) {
        const at = this.#cursor;
        const row = this.#rows[at];
        const isOpen = this.#isOpen(row);
        const parent = this.#rows.findIndex(({key, isFolder}) => isFolder && key === row.parent);
        const action = {
            'ArrowDown': () => this.#moveTo(at + 1),
            'ArrowUp': () => this.#moveTo(at - 1),
            'ArrowRight': () => isOpen ? this.#moveTo(at + 1) : row.isFolder && this.#activate(row),
            'ArrowLeft': () => isOpen ? this.#activate(row) : this.#moveTo(parent),
            'Home': () => this.#moveTo(0),
            'End': () => this.#moveTo(this.#rows.length - 1),
            'Enter': () => this.#activate(row),
            ' ': () => this.#activate(row),
        }[event.key];

        if (action && !event.altKey && !event.metaKey) {
            event.preventDefault();
            action();
        }
    }
}
