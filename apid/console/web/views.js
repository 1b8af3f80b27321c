/*
 * Editable views of a text. Uses no I/O or DOM.
 *
 * A view differs from the stored text: a textarea knows only the line ending \n, and JSON on one
 * line is shown indented. An edited view is therefore never stored as it is. It is compared with the
 * original view, and every token that the user has left alone gets its stored spelling back.
 */
import {align} from './align.js';
import {indentJson} from './bytes.js';

/**
 * @typedef {object} View
 * @property {string} text What the user sees.
 * @property {(edited: string) => string} apply Returns the stored text with the edits of the view.
 *     Throws an error if there are too many edits to tell what was left alone.
 */

/** How many earlier changes are considered for merging, which keeps the cost linear. */
const MERGED_MAX = 32;

const TEXT_TOKEN = /\r\n|[^]/g;

/*
 * In JSON, all inner white space belongs to a punctuation mark. From a syntax error on, the rest of
 * the line is one token, because it may be the inside of a string.
 */
const JSON_TOKEN = new RegExp([
    /[{[][ \t\n]*|[ \t\n]*(?:[,:][ \t\n]*|[}\]])/,
    /(?:"[^"\\\n]*(?:\\.[^"\\\n]*)*"|[-+.\w]+)(?=[ \t]*(?:[,:}\]\n]|$))/,
    /[ \t\n]+|[^\n]+/,
].map(({source}) => source).join('|'), 'g');

/** @type {(text: string, pattern: RegExp) => string[]} */
const tokensOf = (text, pattern) => text.match(pattern) ?? [];

/**
 * Groups tokens into lines. starts has the index of each line's first token, and then the total.
 * @param {string[]} tokens
 * @param {(token: string) => string} keyOf
 * @returns {{keys: string[], starts: number[], lines: string[]}}
 */
function linesOf(tokens, keyOf) {
    const keys = tokens.map(keyOf);
    const starts = [0];

    tokens.forEach((token, i) => {
        if (token.includes('\n') || i === tokens.length - 1) starts.push(i + 1);
    });
    return {keys, starts, lines: starts.slice(1).map((to, i) => keys.slice(starts[i], to).join(''))};
}

/**
 * Among equal lines, a replaced one can look like an insertion here and a deletion there. Merges such
 * changes wherever replacing lines in place explains them with fewer edits.
 * @param {import('./align.js').Change[]} changes
 * @param {string[]} a
 * @param {string[]} b
 * @returns {import('./align.js').Change[]}
 */
function preferReplacements(changes, a, b) {
    /** @type {{change: import('./align.js').Change, edits: number}[]} */
    const merged = [];

    for (const [old, fresh] of changes) {
        const shift = fresh.to - old.to;

        merged.push({change: [old, fresh], edits: Math.max(old.to - old.from, fresh.to - fresh.from)});
        const recent = merged.slice(-MERGED_MAX);
        const first = recent.findLastIndex(({change}) => change[1].from - change[0].from === shift);

        if (first < 0) continue;
        const run = recent.slice(first);
        const {from} = run[0].change[0];
        const edits = a.slice(from, old.to).filter((line, n) => line !== b[from + shift + n]).length;

        if (edits < run.reduce((sum, each) => sum + each.edits, 0)) {
            merged.splice(-run.length, run.length,
                {change: [{from, to: old.to}, {from: from + shift, to: fresh.to}], edits});
        }
    }
    return merged.map(({change}) => change);
}

/**
 * Returns, for each edited token, the index of the shown token that it stems from, or -1 if it is
 * new. Whole lines are matched first, so that a line that was left alone keeps all its own tokens.
 * @param {string[]} shown
 * @param {string[]} edited
 * @param {(token: string) => string} keyOf Tokens with the same key match.
 * @returns {{origins: Int32Array, isExact: boolean}}
 */
function trace(shown, edited, keyOf) {
    const [a, b] = [shown, edited].map((tokens) => linesOf(tokens, keyOf));
    const {changes, isExact} = align(a.lines, b.lines);
    const origins = new Int32Array(edited.length).fill(-1);
    let [i, j] = [0, 0];

    /** @type {(end: number) => void} */
    const keepUntil = (end) => {
        while (j < end) origins[j++] = i++;
    };
    /** @type {(line: number, count: number, editedLine: number, editedCount: number) => void} */
    const matchTokens = (line, count, editedLine, editedCount) => {
        const [from, editedFrom] = [a.starts[line], b.starts[editedLine]];
        const inner = align(a.keys.slice(from, a.starts[line + count]),
            b.keys.slice(editedFrom, b.starts[editedLine + editedCount]));

        for (const [old, fresh] of inner.changes) {
            keepUntil(editedFrom + fresh.from);
            [i, j] = [from + old.to, editedFrom + fresh.to];
        }
    };

    for (const [old, fresh] of preferReplacements(changes, a.lines, b.lines)) {
        const [count, editedCount] = [old.to - old.from, fresh.to - fresh.from];

        if (count !== editedCount) matchTokens(old.from, count, fresh.from, editedCount);
        else for (let n = 0; n < count; n++) matchTokens(old.from + n, 1, fresh.from + n, 1);
    }
    keepUntil(edited.length);
    return {origins, isExact};
}

/**
 * Returns the view for a textarea: without a byte order mark, and with \n for every line ending. A
 * new line gets the ending of the line before it.
 * @param {string} stored
 * @returns {View}
 */
export function textView(stored) {
    /** @type {(text: string) => string} */
    const withoutMark = (text) => text.replace(/^\ufeff+/, '');
    const body = withoutMark(stored);
    const mark = stored.slice(0, stored.length - body.length);
    const text = body.replace(/\r\n?/g, '\n');

    /** @type {(edited: string) => string} */
    function restoreEndings(edited) {
        const endings = new Set(body.match(/\r\n?|\n/g));
        let [ending = '\n'] = endings;

        if (endings.size <= 1) return edited.replaceAll('\n', ending);
        const [old, shown, tokens] = [body, text, edited].map((each) => tokensOf(each, TEXT_TOKEN));
        const {origins, isExact} = trace(shown, tokens, (token) => token);

        if (!isExact) {
            throw new Error('This value mixes line endings, and too many lines have changed to ' +
                'keep them. Save the edit in smaller steps.');
        }
        return tokens.map((token, i) => token === '\n' ? ending = old[origins[i]] ?? ending : token)
            .join('');
    }

    return {text, apply: (edited) => mark + restoreEndings(mark ? withoutMark(edited) : edited)};
}

/**
 * Removes the view's indentation from edited JSON, which need not be valid. A new punctuation mark
 * is spaced like the first one of its kind.
 * @param {string} stored
 * @param {string} shown
 * @param {string} edited
 * @returns {string}
 */
function restoreSpacing(stored, shown, edited) {
    const [old, before, tokens] = [stored, shown, edited].map((text) => tokensOf(text, JSON_TOKEN));
    const {origins, isExact} = trace(before, tokens, (token) => token.trim());
    const usual = new Map(old.toReversed().map((token) => [token.trim(), token]));

    if (!isExact && old.some((token) => token !== usual.get(token.trim()))) {
        throw new Error('This value has irregular spacing, and too many lines have changed to ' +
            'keep it. Save the edit in smaller steps.');
    }
    return tokens.map((token, i) => {
        const mark = token.trim();
        const isLayout = token === ': ' || mark !== '' && token.includes('\n');

        return isLayout || token === before[origins[i]]
            ? old[origins[i]] ?? usual.get(mark) ?? mark : token;
    }).join('');
}

/**
 * Returns the view of valid JSON, which is indented if it is stored on one line, and then stays on
 * one line. Other JSON keeps its own layout.
 * @param {string} stored
 * @returns {View & {isIndented: boolean}}
 */
export function jsonView(stored) {
    const plain = textView(stored);
    const line = plain.text.trim();
    const shown = line.includes('\n') ? '' : indentJson(line);
    /** @type {(text: string, inner: string) => string} */
    const replaceInner = (text, inner) => text.slice(0, text.length - text.trimStart().length) +
        inner + text.slice(text.trimEnd().length);

    if (!shown.includes('\n')) return {...plain, isIndented: false};
    return {
        text: replaceInner(plain.text, shown),
        isIndented: true,
        apply: (edited) => plain.apply(edited.trim().includes('\n')
            ? replaceInner(edited, restoreSpacing(line, shown, edited.trim())) : edited),
    };
}
