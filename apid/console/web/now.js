/*
 * now: the screen of what this node is doing, and of what has happened to it.
 */
import {h, render} from './dom.js';
import {brief, clock, count, latency, plural} from './format.js';
import {monitor} from './monitor.js';
import {linear, logarithmic, plot, shareAt} from './plot.js';
import {badge, card, choice, heading, tile} from './widgets.js';

const SPANS_MS = {'1 min': 60000, '5 min': 300000, '15 min': 900000};
const EVENTS_SHOWN = 20;

const RATES = {scale: linear, tick: brief, format: count};
const TIMES = {scale: logarithmic, tick: latency, format: latency};
const PLOTS = [
    {title: 'Latency', ...TIMES, namesMarks: true, lines: [
        {name: 'write p50', field: 'writeMedian', tone: 'accent'},
        {name: 'write p99', field: 'write99', tone: 'tail'},
        {name: 'read p99', field: 'read99', tone: 'good'},
    ]},
    {title: 'Requests per second', ...RATES, lines: [
        {name: 'writes', field: 'writes', tone: 'accent'},
        {name: 'reads', field: 'reads', tone: 'good'},
    ]},
    {title: 'Sync of the log', ...TIMES, lines: [
        {name: 'p50', field: 'syncMedian', tone: 'accent'},
        {name: 'p99', field: 'sync99', tone: 'tail'},
    ]},
    {title: 'Errors per second', ...RATES, lines: [
        {name: 'failed (5xx)', field: 'failed', tone: 'bad'},
        {name: 'refused (4xx)', field: 'refused', tone: 'warn'},
    ]},
];

const markOf = ({timeMs, worker, away, text}) => worker
    ? {timeMs, tone: 'bad', label: `${worker} died · back in ${latency(away)}`}
    : {timeMs, tone: 'warn', label: text};

const failuresIn = (samples) => samples.reduce((sum, {failures = 0}) => sum + failures, 0);

/** What clients noticed of a death. */
function effectOf({worker, samples}) {
    const failures = failuresIn(samples);
    const slowest = Math.max(...samples.map((sample) => sample.slowest || 0));

    /* A dead apid counts nothing, so the figures would flatter it. */
    if (worker === 'apid') return 'Its connections were reset; new ones waited.';
    if (slowest === 0) return 'No read or write was answered around then.';
    return `${failures ? plural(failures, 'request') : 'No request'} failed around then; ` +
        `the slowest took at most ${latency(slowest)}.`;
}

function eventList(events) {
    if (events.length === 0) {
        return h('p.muted', 'None so far. A worker that dies, or a new leader, is marked in the ',
            'plots and listed here.');
    }
    return h('ul.events', events.slice(-EVENTS_SHOWN).reverse().map((event) => {
        const {label, tone} = markOf(event);

        return h('li.bar', h('span.muted', clock(event.timeMs)), badge(label, tone),
            event.worker && h('span', effectOf(event)));
    }));
}

function figures(samples, span, reading) {
    const last = samples.at(-1) ?? {};

    return [
        tile('Writes per second', count(last.writes),
            `revision ${count(reading.sum('store_revision'))}`),
        tile('Reads per second', count(last.reads),
            plural(reading.sum('http_connections'), 'connection')),
        tile('Median write', latency(last.writeMedian),
            last.writes ? `p99 ${latency(last.write99)}` : 'nothing is being written'),
        tile('Failed requests', count(failuresIn(samples)), `seen in the last ${span}`),
    ];
}

export function openNow(element, signal) {
    const [spans, tiles, events] = [h('div'), h('dl.tiles'), h('div')];
    const panels = PLOTS.map((kind) => ({
        kind,
        legend: h('div.legend'),
        canvas: h('div.plot', {onpointermove: point, onpointerleave: point}),
    }));
    let span = '1 min';
    let pointer = null;

    function point({type, offsetX, currentTarget}) {
        pointer = type === 'pointermove' ? shareAt(offsetX, currentTarget.clientWidth) : null;
        draw();
    }

    function draw() {
        if (!monitor.node) return;
        const toMs = monitor.samples.at(-1)?.timeMs ?? Date.now();
        const fromMs = toMs - SPANS_MS[span];
        const isShown = ({timeMs}) => timeMs >= fromMs;
        const samples = monitor.samples.filter(isShown);
        const marks = monitor.events.filter(isShown).map(markOf);
        const pointed = pointer === null
            ? null : samples.find(({timeMs}) => timeMs >= fromMs + pointer * SPANS_MS[span]);
        const view = {samples, marks, fromMs, toMs, cursorMs: pointed?.timeMs};

        render(spans, choice('Time shown', Object.keys(SPANS_MS), span, (chosen) => {
            span = chosen;
            draw();
        }));
        render(tiles, figures(samples, span, monitor.node.reading));
        render(events, eventList(monitor.events));
        for (const {kind, legend, canvas} of panels) {
            render(legend, kind.lines.map(({name, field, tone}) => h('span', {class: tone},
                `${name} `, h('b', kind.format((pointed ?? samples.at(-1))?.[field])))));
            render(canvas, plot(kind, view, canvas.getBoundingClientRect()));
        }
    }

    element.append(
        heading('Now', 'This node, by its own metrics, since you opened the page.', spans),
        tiles,
        h('div.pairs', panels.map(({kind, legend, canvas}) => card(kind.title, legend, canvas))),
        card('Events', null, events));
    addEventListener('resize', draw, {signal});
    monitor.subscribe(draw, signal);
}
