/*
 * Line-based diff of two values. The cost is bounded for any input.
 */
import {indentJson, isJson, toHex, toText} from './bytes.js';
import {h} from './dom.js';
import {plural} from './format.js';

const CELLS_MAX = 4e6;
const CONTEXT_LINES = 2;
const LINES_SHOWN = 300;
const LINE_CHARS = 200;
const LINE_CHUNK = new RegExp(`[^]{1,${LINE_CHARS}}`, 'gu');

const tagged = (tag, lines) => lines.map((text) => ({tag, text}));

/**
 * Aligns two lists of lines by their longest common subsequence. If that is too expensive, reports
 * all of a as deleted and all of b as inserted.
 */
function align(a, b) {
    const width = b.length + 1;
    const lines = [];
    let [i, j] = [0, 0];

    if (a.length * b.length <= CELLS_MAX) {
        const lengths = new Uint16Array((a.length + 1) * width);
        const common = (row, column) => lengths[row * width + column];

        for (let row = a.length - 1; row >= 0; row--) {
            for (let column = b.length - 1; column >= 0; column--) {
                lengths[row * width + column] = a[row] === b[column]
                    ? common(row + 1, column + 1) + 1
                    : Math.max(common(row + 1, column), common(row, column + 1));
            }
        }
        while (i < a.length && j < b.length) {
            if (a[i] === b[j]) {
                lines.push({tag: 'span', text: a[i++]});
                j++;
            } else if (common(i + 1, j) >= common(i, j + 1)) {
                lines.push({tag: 'del', text: a[i++]});
            } else {
                lines.push({tag: 'ins', text: b[j++]});
            }
        }
    }
    return lines.concat(tagged('del', a.slice(i)), tagged('ins', b.slice(j)));
}

/** Returns all lines as {tag, text}. The tag is 'del' (only in a), 'ins' (only in b) or 'span'. */
export function compare(a, b) {
    const shorter = Math.min(a.length, b.length);
    let [head, tail] = [0, 0];

    while (head < shorter && a[head] === b[head]) head++;
    while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
    return tagged('span', a.slice(0, head)).concat(
        align(a.slice(head, a.length - tail), b.slice(head, b.length - tail)),
        tagged('span', a.slice(a.length - tail)));
}

/**
 * Splits the values into lines, using the most readable format that suits all of them. Long lines
 * are split further.
 */
function linesOf(values) {
    let texts = values.map(toText);

    if (texts.includes(null)) {
        texts = values.map(toHex);
    } else if (texts.every((text) => !text || isJson(text))) {
        texts = texts.map((text) => text && indentJson(text));
    }
    return texts.map((text) =>
        text ? text.split('\n').flatMap((line) => line.match(LINE_CHUNK) ?? '') : []);
}

export function difference(before = '', after = '') {
    if (before === after) return h('p.muted', `The value is ${after ? 'unchanged' : 'empty'}.`);
    const lines = compare(...linesOf([before, after]));
    const kept = [...lines.keys()].filter((at) => lines
        .slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1)
        .some(({tag}) => tag !== 'span'));
    const hidden = kept.length - LINES_SHOWN;

    if (kept.length === 0) return h('p.muted', 'Only whitespace differs.');
    return h('div.diff.mono', {role: 'group', 'aria-label': 'Differences', tabindex: 0},
        kept.slice(0, LINES_SHOWN).map((at, i) => [
            at > (kept[i - 1] ?? -1) + 1 && h('span.muted', '⋯'),
            h(lines[at].tag, lines[at].text),
        ]),
        hidden > 0 && h('span.muted', `⋯ and ${plural(hidden, 'more line')}`));
}
