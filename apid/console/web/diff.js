/*
 * Diff of two values: by lines for text, and by bytes for binary data. The cost is bounded for any
 * input.
 */
import {align} from './align.js';
import {compactJson, indentJson, isJson, toText} from './bytes.js';
import {h} from './dom.js';
import {plural} from './format.js';
import {dumpLine, lineBytes} from './hex.js';
import {objectText} from './objects.js';

const CONTEXT_LINES = 2;
const LINES_SHOWN = 300;
const LINE_CHARS = 200;
/** Long lines are split after commas, so that an insertion does not shift all later parts. */
const LINE_CHUNK = new RegExp(`[^,]{1,${LINE_CHARS}},?|,`, 'gu');

/** Matches what a reader cannot see or count. A single space between words is plain enough. */
const INVISIBLE = /(^ +| {2,}| (?=[\r\n]|$)|(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}])/u;
/** Also matches combining marks, with which different bytes can look the same. */
const INVISIBLE_OR_COMBINING = new RegExp(`${INVISIBLE.source.slice(0, -1)}|\\p{M})`, 'u');
const CHARACTER_NAMES = {'\n': 'LF', '\r': 'CR', '\t': 'TAB', '\ufeff': 'BOM'};

/** After a difference, binary values count as equal again once this many bytes match. */
const MATCH_BYTES = 4;
const SEARCH_BYTES = 4096;
const CHANGES_MAX = 100;
const DUMP_LINES_SHOWN = 32;

const tagged = (tag, lines) => lines.map((text) => ({tag, text}));

/** Returns all lines as {tag, text}. The tag is 'del' (only in a), 'ins' (only in b) or 'span'. */
export function compare(a, b) {
    const parts = [];
    let at = 0;

    for (const [old, fresh] of align(a, b).changes) {
        parts.push(tagged('span', a.slice(at, old.from)), tagged('del', a.slice(old.from, old.to)),
            tagged('ins', b.slice(fresh.from, fresh.to)));
        at = old.to;
    }
    return parts.flat().concat(tagged('span', a.slice(at)));
}

/** Only JSON without inner white space can be indented without hiding a difference. */
const isCompactJson = (text) => isJson(text) && compactJson(text) === text.trimEnd();

/** Splits a text into lines, each with the line ending that it has in the value. */
function linesOf(text, isIndented) {
    if (!text) return [];
    const lines = isIndented ? indentJson(text).split('\n') : text.split(/(?<=\n|\r(?!\n))/);

    if (isIndented) lines.push(lines.pop() + text.slice(text.trimEnd().length));
    return lines.flatMap((line) => line.length > LINE_CHARS ? line.match(LINE_CHUNK) : line);
}

function symbolOf(invisible) {
    const code = invisible.codePointAt(0).toString(16).toUpperCase().padStart(4, '0');

    return invisible[0] === ' '
        ? '·'.repeat(invisible.length) : h('span.symbol', CHARACTER_NAMES[invisible] ?? `U+${code}`);
}

/** Returns the content of a changed line, with symbols for white space and invisible characters. */
function revealed(line, isIndented) {
    const [indent] = isIndented ? line.match(/^ */) : [''];
    const parts = line.slice(indent.length)
        .split(line === line.normalize() ? INVISIBLE : INVISIBLE_OR_COMBINING);

    return [indent, parts.map((part, i) => i % 2 === 0 ? part : symbolOf(part))];
}

const gap = (text) => h('span.muted', '⋯', text && ` ${text}`);
const frame = (selector, lines) =>
    h(selector, {role: 'group', 'aria-label': 'Differences', tabindex: 0}, lines);

function textDifference(texts, isObject) {
    const isIndented = texts.every((text) => !text || isCompactJson(text));
    const lines = compare(...texts.map((text) => linesOf(text, isIndented)));
    const row = ({tag, text}) => h(tag, tag === 'span' ? text : revealed(isObject ? text.trimEnd() : text, isIndented || isObject));
    const kept = [...lines.keys()].filter((at) => lines
        .slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1)
        .some(({tag}) => tag !== 'span'));
    const hidden = kept.length - LINES_SHOWN;

    return frame('div.diff.mono', [
        kept.slice(0, LINES_SHOWN).map((at, i) =>
            [at > (kept[i - 1] ?? -1) + 1 && gap(), row(lines[at])]),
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
    const objects = [before, after].map((value) => value && objectText(value));

    if (!objects.includes(null) && objects[0] !== objects[1]) return textDifference(objects, true);
    if (objects[1]?.startsWith('encrypted')) {
        return h('p.muted', `The change cannot be shown, because the value is ${objects[1].trim()}.`);
    }
    const texts = [before, after].map(toText);

    return texts.includes(null) ? binaryDifference(before, after) : textDifference(texts, false);
}
