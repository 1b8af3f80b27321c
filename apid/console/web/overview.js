/*
 * The Overview screen: request rates, latencies and recent events of this node.
 */
import {h, render} from './dom.js';
import {brief, clock, count, latency, plural} from './format.js';
import {monitor} from './monitor.js';
import {linear, logarithmic, plot, fractionAt} from './plot.js';
import {badge, card, choice, heading, tile} from './widgets.js';

const SPANS_MS = {'1 min': 60000, '5 min': 300000, '15 min': 900000};
const EVENTS_SHOWN = 20;

const RATES = {scale: linear, tick: brief, format: count};
const TIMES = {scale: logarithmic, tick: latency, format: latency};
const PLOTS = [
    {title: 'Latency', ...TIMES, labelsMarks: true, lines: [
        {name: 'write p50', field: 'writeMedian', tone: 'accent'},
        {name: 'write p99', field: 'write99', tone: 'tail'},
        {name: 'read p99', field: 'read99', tone: 'good'},
    ]},
    {title: 'Requests per second', ...RATES, lines: [
        {name: 'writes', field: 'writes', tone: 'accent'},
        {name: 'reads', field: 'reads', tone: 'good'},
    ]},
    {title: 'WAL fsync latency', ...TIMES, lines: [
        {name: 'p50', field: 'syncMedian', tone: 'accent'},
        {name: 'p99', field: 'sync99', tone: 'tail'},
    ]},
    {title: 'Errors per second', ...RATES, lines: [
        {name: 'failed (5xx)', field: 'failed', tone: 'bad'},
        {name: 'rejected (4xx)', field: 'rejected', tone: 'warn'},
    ]},
];

const markOf = ({timeMs, worker, downtime, text}) => worker
    ? {timeMs, tone: 'bad', label: `${worker} restarted · down ${latency(downtime)}`}
    : {timeMs, tone: 'warn', label: text};

const failuresIn = (samples) => samples.reduce((sum, {failures = 0}) => sum + failures, 0);

/** Describes how a worker restart affected clients. */
function impactOf({worker, samples}) {
    const failures = failuresIn(samples);
    const slowest = Math.max(...samples.map((sample) => sample.slowest || 0));

    /* apid records no metrics while it is down, so the numbers would understate the impact. */
    if (worker === 'apid') return 'Open connections were reset. New connections were queued.';
    if (slowest === 0) return 'No reads or writes completed during the restart.';
    return `${failures ? plural(failures, 'request') : 'No requests'} failed during the restart. ` +
        `The slowest took at most ${latency(slowest)}.`;
}

function eventList(events) {
    if (events.length === 0) {
        return h('p.muted', 'Worker restarts and leader changes are marked in the charts and ',
            'listed here.');
    }
    return h('ul.events', events.slice(-EVENTS_SHOWN).reverse().map((event) => {
        const {label, tone} = markOf(event);

        return h('li.bar', h('span.muted', clock(event.timeMs)), badge(label, tone),
            event.worker && h('span', impactOf(event)));
    }));
}

function summaryTiles(samples, span, metrics) {
    const last = samples.at(-1) ?? {};

    return [
        tile('Writes per second', count(last.writes),
            `revision ${count(metrics.sum('etcd_debugging_mvcc_current_revision'))}`),
        tile('Reads per second', count(last.reads),
            plural(metrics.sum('http_connections'), 'connection')),
        tile('Median write latency', latency(last.writeMedian),
            last.writes ? `p99 ${latency(last.write99)}` : 'no writes'),
        tile('Failed requests', count(failuresIn(samples)), `in the last ${span}`),
    ];
}

export function openOverview(element, signal) {
    const [spans, tiles, events] = [h('div'), h('dl.tiles'), h('div')];
    const panels = PLOTS.map((kind) => ({
        kind,
        legend: h('div.legend'),
        canvas: h('div.plot', {onpointermove: point, onpointerleave: point}),
    }));
    let span = '1 min';
    let pointer = null;

    function point({type, offsetX, currentTarget}) {
        pointer = type === 'pointermove' ? fractionAt(offsetX, currentTarget.clientWidth) : null;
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

        render(spans, choice('Time range', Object.keys(SPANS_MS), span, (chosen) => {
            span = chosen;
            draw();
        }));
        render(tiles, summaryTiles(samples, span, monitor.node.metrics));
        render(events, eventList(monitor.events));
        for (const {kind, legend, canvas} of panels) {
            render(legend, kind.lines.map(({name, field, tone}) => h('span', {class: tone},
                `${name} `, h('b', kind.format((pointed ?? samples.at(-1))?.[field])))));
            render(canvas, plot(kind, view, canvas.getBoundingClientRect()));
        }
    }

    element.append(
        heading('Overview', 'Metrics of this node since you opened this page.', spans),
        tiles,
        h('div.pairs', panels.map(({kind, legend, canvas}) => card(kind.title, legend, canvas))),
        card('Since you opened this page', h('a', {href: '#events'}, 'All events'), events));
    addEventListener('resize', draw, {signal});
    monitor.subscribe(draw, signal);
}
