/*
 * Diff of two values: by lines for text, and by bytes for binary data. The cost is bounded for any
 * input.
 */
import {indentJson, isJson, toText} from './bytes.js';
import {h} from './dom.js';
import {plural} from './format.js';
import {dumpLine, lineBytes} from './hex.js';

const CELLS_MAX = 4e6;
const CONTEXT_LINES = 2;
const LINES_SHOWN = 300;
const LINE_CHARS = 200;
const LINE_CHUNK = new RegExp(`[^]{1,${LINE_CHARS}}`, 'gu');

/** After a difference, binary values count as equal again once this many bytes match. */
const MATCH_BYTES = 4;
const SEARCH_BYTES = 4096;
const CHANGES_MAX = 100;
const DUMP_LINES_SHOWN = 32;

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

/** Splits the texts into lines. JSON is indented if all texts are JSON. Long lines are split. */
function linesOf(texts) {
    const areJson = texts.every((text) => !text || isJson(text));

    return texts.map((text) => !text ? [] : (areJson ? indentJson(text) : text)
        .split('\n').flatMap((line) => line.match(LINE_CHUNK) ?? ''));
}

const gap = (text) => h('span.muted', '⋯', text && ` ${text}`);
const frame = (selector, lines) =>
    h(selector, {role: 'group', 'aria-label': 'Differences', tabindex: 0}, lines);

function textDifference(texts) {
    const lines = compare(...linesOf(texts));
    const kept = [...lines.keys()].filter((at) => lines
        .slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1)
        .some(({tag}) => tag !== 'span'));
    const hidden = kept.length - LINES_SHOWN;

    if (kept.length === 0) return h('p.muted', 'Only whitespace differs.');
    return frame('div.diff.mono', [
        kept.slice(0, LINES_SHOWN).map((at, i) =>
            [at > (kept[i - 1] ?? -1) + 1 && gap(), h(lines[at].tag, lines[at].text)]),
        hidden > 0 && gap(`and ${plural(hidden, 'more line')}`),
    ]);
}

/** Returns the fewest bytes to skip in a and in b so that they match again, or null. */
function nextMatch(a, b) {
    let best = null;

    for (let i = 0; i + MATCH_BYTES <= a.length && !(best && i >= best[0] + best[1]); i++) {
        const j = b.indexOf(a.slice(i, i + MATCH_BYTES));

        if (j >= 0 && !(best && i + j >= best[0] + best[1])) best = [i, j];
    }
    return best;
}

/**
 * Returns the changes that turn the bytes a into b, in order. A change is a pair of ranges {from,
 * to}, one in a and one in b. An insertion does not make the bytes after it count as changed.
 */
export function compareBytes(a, b) {
    const changes = [];
    let [i, j, endA, endB] = [0, 0, a.length, b.length];

    while (endA > 0 && endB > 0 && a[endA - 1] === b[endB - 1]) endA--, endB--;
    for (;;) {
        while (i < endA && j < endB && a[i] === b[j]) i++, j++;
        if (i === endA && j === endB) return changes;
        const match = changes.length < CHANGES_MAX && nextMatch(
            a.slice(i, Math.min(i + SEARCH_BYTES, endA)),
            b.slice(j, Math.min(j + SEARCH_BYTES, endB)));
        const [toA, toB] = match ? [i + match[0], j + match[1]] : [endA, endB];

        changes.push([{from: i, to: toA}, {from: j, to: toB}]);
        [i, j] = [toA, toB];
    }
}

/** Returns the lines of a dump that contain the ranges, with the bytes of the ranges marked. */
function changedLines(tag, value, ranges, isMarked) {
    const width = lineBytes();
    const {from} = ranges[0];
    const first = from - from % width;
    const total = Math.ceil((Math.min(Math.max(ranges.at(-1).to, from + 1), value.length) - first) /
        width);
    const isChanged = (at) => isMarked && ranges.some((range) => at >= range.from && at < range.to);

    return [
        Array.from({length: Math.min(total, DUMP_LINES_SHOWN)},
            (_, i) => h(tag, dumpLine(value, first + i * width, width, isChanged))),
        total > DUMP_LINES_SHOWN && gap(`and ${plural(total - DUMP_LINES_SHOWN, 'more line')}`),
    ].flat().filter(Boolean);
}

/** Shows each change as lines of the old and the new hex dump, each with its own offsets. */
function binaryDifference(before, after) {
    const groups = [];
    const lines = [];

    /* Changes that may share a line are shown together. */
    for (const change of compareBytes(before, after)) {
        const last = groups.at(-1);

        if (last && change[0].from - last.at(-1)[0].to < lineBytes()) last.push(change);
        else groups.push([change]);
    }
    while (groups.length > 0 && lines.length < LINES_SHOWN) {
        const group = groups.shift();

        if (lines.length > 0) lines.push(gap());
        lines.push(...changedLines('del', before, group.map(([old]) => old), after !== ''),
            ...changedLines('ins', after, group.map(([, fresh]) => fresh), before !== ''));
    }
    return frame('div.diff.hex.mono',
        [lines, groups.length > 0 && gap(`and ${plural(groups.length, 'more change')}`)]);
}

export function difference(before = '', after = '') {
    if (before === after) return h('p.muted', `The value is ${after ? 'unchanged' : 'empty'}.`);
    const texts = [before, after].map(toText);

    return texts.includes(null) ? binaryDifference(before, after) : textDifference(texts);
}
