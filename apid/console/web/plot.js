/*
 * Draws a time series chart with event markers as SVG.
 */
import {svg} from './dom.js';
import {clock} from './format.js';
import {PERIOD_MS} from './timeline.js';

const MARGIN = {left: 52, right: 6, top: 26, bottom: 22};
const CHAR_WIDTH = 6.6;

/*
 * A scale returns its ticks and place(), which maps a value to the range 0 (first tick) to 1 (last
 * tick).
 */

export function linear(values) {
    const third = Math.max(3, ...values) / 3;
    const power = 10 ** Math.floor(Math.log10(third));
    const step = power * [1, 2, 3, 5, 10].find((factor) => factor * power >= third);

    return {ticks: [0, 1, 2, 3].map((i) => i * step), place: (value) => value / (3 * step)};
}

/** Scale for latencies in seconds. Read and write latencies differ by orders of magnitude. */
export function logarithmic(values) {
    const low = Math.floor(Math.log10(Math.min(1e-4, ...values)));
    const high = Math.ceil(Math.log10(Math.max(1e-2, ...values)));

    return {
        ticks: Array.from({length: high - low + 1}, (_, i) => Number(`1e${low + i}`)),
        place: (value) => (Math.log10(value) - low) / (high - low),
    };
}

/** Converts an x coordinate to a position on the time axis, from 0 to 1. */
export const fractionAt = (x, width) => (x - MARGIN.left) / (width - MARGIN.left - MARGIN.right);

/** Splits the samples into runs in which field has a value, so that no line crosses a gap. */
function runsOf(samples, field) {
    const runs = [];

    for (const sample of samples.filter((each) => Number.isFinite(each[field]))) {
        if (runs.at(-1)?.at(-1).timeMs === sample.timeMs - PERIOD_MS) runs.at(-1).push(sample);
        else runs.push([sample]);
    }
    return runs;
}

function axes({x, y, left, right, bottom}, ticks, format, {fromMs, toMs}) {
    const stepMs = (toMs - fromMs) / (right > 450 ? 4 : 2);
    const times = [0, 1, 2, 3].map((i) => (Math.ceil(fromMs / stepMs) + i) * stepMs);

    return svg('g', {class: 'axes'},
        ticks.map((tick) => [
            svg('path', {d: `M${left},${Math.round(y(tick)) + 0.5}H${right}`}),
            svg('text', {x: left - 8, y: y(tick) + 4, 'text-anchor': 'end'}, format(tick)),
        ]),
        times.filter((timeMs) => x(timeMs) < right - 20).map((timeMs) =>
            svg('text', {x: x(timeMs), y: bottom + 18, 'text-anchor': 'middle'}, clock(timeMs))));
}

function curve({x, y, bottom}, {field, tone, samples}, isFilled) {
    return svg('g', {class: tone}, runsOf(samples, field).map((run) => {
        const d = `M${run.map((sample) => [x(sample.timeMs), y(sample[field])]).join('L')}h0`;

        return [
            isFilled && svg('path', {class: 'area', d: `${d}V${bottom}H${x(run[0].timeMs)}z`}),
            svg('path', {class: run.length > 1 ? 'line' : 'line dot', d}),
        ];
    }));
}

/** Draws the event markers. If two labels would overlap, only the later one is shown. */
function markers({x, right, bottom}, marks, showLabels) {
    let freeUpTo = Infinity;

    return marks.toReversed().map(({timeMs, label, tone}) => {
        const width = label.length * CHAR_WIDTH + 12;
        const start = Math.max(0, Math.min(x(timeMs) - width / 2, right - width));
        const fits = showLabels && start + width < freeUpTo;

        if (fits) freeUpTo = start;
        return svg('g', {class: `mark ${tone}`},
            svg('path', {d: `M${x(timeMs)},20V${bottom}`}),
            fits && svg('rect', {x: start, width, height: 20, rx: 10}),
            fits && svg('text', {x: start + width / 2, y: 14, 'text-anchor': 'middle'}, label));
    });
}

/** Draws one chart. A line is {samples, field, tone}, and view is {marks, fromMs, toMs, cursorMs}. */
export function plot({title, lines, scale, tick, labelsMarks}, view, {width, height}) {
    const {marks, fromMs, toMs, cursorMs} = view;
    const {ticks, place} = scale(lines
        .flatMap(({field, samples}) => samples.map((sample) => sample[field])).filter(Number.isFinite));
    const {left, top} = MARGIN;
    const right = width - MARGIN.right;
    const bottom = height - MARGIN.bottom;
    const x = (timeMs) => left + (right - left) * (timeMs - fromMs) / (toMs - fromMs);
    const y = (value) => bottom - (bottom - top) * place(value);
    const frame = {x, y, left, right, bottom};

    return svg('svg', {viewBox: `0 0 ${width} ${height}`, role: 'img', 'aria-label': title},
        axes(frame, ticks, tick, view),
        lines.toReversed().map((line) => curve(frame, line, scale === linear)),
        markers(frame, marks, labelsMarks),
        cursorMs && svg('path', {class: 'cursor', d: `M${x(cursorMs)},${top}V${bottom}`}));
}
