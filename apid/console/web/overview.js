/*
 * The Overview screen: request rates, latencies and restarts of all members in the last hour.
 */
import {call, isRemote, pause} from './api.js';
import {h, render} from './dom.js';
import {brief, clock, count, latency, plural} from './format.js';
import {monitor, nameOf} from './monitor.js';
import {linear, logarithmic, plot, fractionAt} from './plot.js';
import {electionsOf, eventsOf, PERIOD_MS, seriesOf} from './timeline.js';
import {badge, card, choice, heading, notice, tile} from './widgets.js';

const SPANS_MS = {'5 min': 300000, '15 min': 900000, '60 min': 3600000};
const EVENTS_SHOWN = 20;
/** The time that the members get to deliver their samples, after the end of a period. */
const DELIVERY_MS = 1000;
const ALL = 'All members';
/** What the user has chosen, for when they come back to the screen. */
const chosen = {member: ALL, span: null};
const TONES = ['accent', 'good', 'tail', 'warn', 'sky', 'bad', 'gray'];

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

/** These have one line for each member, because a sum would hide a missing or slow member. */
const CLUSTER_PLOTS = [
    {title: 'Write latency, p99', ...TIMES, labelsMarks: true, field: 'write99'},
    {title: 'Writes per second', ...RATES, field: 'writes'},
    {title: 'Read latency, p99', ...TIMES, field: 'read99'},
    {title: 'Reads per second', ...RATES, field: 'reads'},
    {title: 'WAL fsync latency, p99', ...TIMES, field: 'sync99'},
    {title: 'Failed requests per second', ...RATES, field: 'failed'},
];

const plotsOf = (members) => members.length === 1
    ? PLOTS.map((kind) => ({...kind, lines: kind.lines.map((line) => ({...members[0], ...line}))}))
    : CLUSTER_PLOTS.map(({field, ...kind}) => ({...kind, lines: members.map((one) => ({...one, field}))}));

const markOf = ({timeMs, name, worker, downtime, text, times}) => worker
    ? {timeMs, tone: 'bad', label: `${name}: ${worker} restarted · down ${latency(downtime)}`}
    : {timeMs, tone: 'warn', label: `${name} ${text}${times > 1 ? ` ${count(times)} times` : ''}`};

const failuresIn = (samples) => samples.reduce((sum, {raw}) => sum + (raw.failed ?? 0), 0);

/** A successor has the name of the member that it has replaced, so the end of the id is added. */
function formerName(id, history) {
    const name = history.findLast((event) => event.member === id && event.member_name)?.member_name;

    return name ? `former node ${name} (id …${id.slice(-4)})` : `former node ${id.length > 6 ? '…' : ''}${id.slice(-6)}`;
}

/** Returns the current members, and the former ones that have samples in the time range. */
function membersOf(series, history, fromMs, toMs) {
    const current = new Map(monitor.node.members.map((member) => [member.id, member]));

    return [...new Set([...current.keys(), ...series.keys()])].map((id, i) => {
        const samples = (series.get(id) ?? []).filter(({timeMs}) => timeMs >= fromMs && timeMs <= toMs);
        const last = samples.findLast(({timeMs}) => timeMs > toMs - 2 * PERIOD_MS);
        const name = current.has(id) ? `node ${nameOf(id)}` : formerName(id, history);

        return {id, name, tone: TONES[i % TONES.length], status: current.get(id), samples, last};
    }).filter(({status, samples}) => status || samples.length > 0);
}

/** The latest samples are up to 20 seconds old, so they may be from before an outage. */
const isOutage = () => !monitor.isCurrent || monitor.node.health.state === 'unavailable';

const isMissing = ({status, last}) => status && !last;

function whyMissing({reachability}) {
    if (reachability === 'unreachable') return 'It is unreachable.';
    return 'It may have just started, or its clock may be wrong.';
}

/** Describes how a worker restart affected clients. */
function impactOf({worker, samples}) {
    const failures = failuresIn(samples);
    const slowest = Math.max(...samples.map(({raw}) => raw.slowest_us ?? 0)) / 1e6;

    /* apid records no metrics while it is down, so the numbers would understate the impact. */
    if (worker === 'apid') return 'Open connections were reset. New connections were queued.';
    if (slowest === 0 && failures === 0) return 'No reads or writes completed during the restart.';
    return `${failures ? plural(failures, 'request') : 'No requests'} failed during the restart. ` +
        `The slowest ${failures ? 'of the others ' : ''}took at most ${latency(slowest)}.`;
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

function summaryTiles(members, span) {
    const failures = failuresIn(members.flatMap(({samples}) => samples));

    if (isOutage()) {
        const why = monitor.isCurrent ? 'the cluster is unavailable' : 'this node is not responding';

        return [...['Writes per second', 'Reads per second', 'Current write p99'].map((name) => tile(name, '–', why)),
            tile('Failed requests', `≥ ${count(failures)}`, `recorded in the last ${span}`)];
    }
    const latest = members.flatMap(({last}) => last ?? []);
    const missing = members.filter(isMissing).length;
    const scope = members.length === 1
        ? `on ${members[0].name}` : `on ${latest.length} of ${latest.length + missing} members`;
    const sum = (field) => latest.reduce((total, sample) => total + sample[field], 0);
    const total = (number) => `${missing > 0 ? '≥ ' : ''}${count(number)}`;
    const slowest = members.filter(({last}) => last?.write99)
        .sort((a, b) => a.last.write99 - b.last.write99).at(-1);

    return [
        tile('Writes per second', total(sum('writes')), scope),
        tile('Reads per second', total(sum('reads')), scope),
        tile('Current write p99', latency(slowest?.last.write99),
            slowest ? `highest on ${slowest.name}` : 'no writes recorded'),
        tile('Failed requests', total(failures), `recorded in the last ${span}`),
    ];
}

export function openOverview(element, signal) {
    const [choices, notices, tiles, list] = [h('div.bar'), h('div.stack.tight'), h('dl.tiles'), h('div')];
    const panels = h('div.pairs', {onpointermove: point, onpointerleave: point});
    let series = new Map();
    let history = [];
    /* The node's time, because the browser's clock may differ from that of the samples. */
    let toMs = 0;
    let failure = null;
    let pointer = null;

    function point({offsetX, target}) {
        pointer = target.matches('.plot') ? fractionAt(offsetX, target.clientWidth) : null;
        draw();
    }

    const choose = (key) => (name) => {
        chosen[key] = name;
        draw();
    };

    function drawPlots(plots, view) {
        const legendOf = ({lines, format}) => h('div.legend', lines.map(({name, field, tone, samples, last}) => {
            const sample = view.cursorMs ? samples.find(({timeMs}) => timeMs === view.cursorMs) : !isOutage() && last;

            return h('span', {class: tone}, `${name}: `, h('b', format(sample?.[field])));
        }));

        render(panels, plots.map((kind) => card(kind.title, legendOf(kind), h('div.plot'))));
        panels.querySelectorAll('.plot').forEach((canvas, i) =>
            render(canvas, plot(plots[i], view, canvas.getBoundingClientRect())));
    }

    function draw() {
        if (!monitor.node || series.size === 0) {
            render(tiles);
            render(notices, failure ?? h('p.muted', 'Waiting for the first point…'));
            return;
        }
        const ageMs = toMs - Math.min(...[...series.values()].map(([oldest]) => oldest.timeMs));
        const span = chosen.span ?? Object.keys(SPANS_MS).find((name) => SPANS_MS[name] >= ageMs);
        const fromMs = toMs - SPANS_MS[span];
        const all = membersOf(series, history, fromMs, toMs);
        const names = all.map(({name}) => name);

        if (!names.includes(chosen.member)) chosen.member = ALL;
        const members = all.filter(({name}) => [ALL, name].includes(chosen.member));
        const events = members
            .flatMap(({id, name, samples}) =>
                eventsOf(samples, electionsOf(history, id)).map((event) => ({name, ...event})))
            .filter(({timeMs}) => timeMs >= fromMs).sort((a, b) => a.timeMs - b.timeMs);
        const cursorMs = pointer > 0 &&
            Math.floor((fromMs + pointer * (toMs - fromMs)) / PERIOD_MS) * PERIOD_MS;

        render(choices,
            all.length > 1 && choice('Member', [ALL, ...names], chosen.member, choose('member')),
            choice('Time range', Object.keys(SPANS_MS), span, choose('span')));
        render(notices, failure ?? members.filter(isMissing).map(({name, status}) =>
            notice('warn', `No current metrics from ${name}.`, whyMissing(status))));
        render(tiles, !failure && summaryTiles(members, span));
        render(list, eventList(events));
        drawPlots(plotsOf(members), {marks: events.map(markOf), fromMs, toMs, cursorMs});
    }

    /* Each response has the whole hour, so it does not matter which member a load balancer picks. */
    async function load() {
        if (document.hidden) return;
        try {
            const response = await call('admin/timeline', {}, {signal});

            ({events: history = []} = await call('admin/events', {kinds: ['election', 'membership']}, {signal}));
            [series, toMs, failure] = [seriesOf(response), Number(response.now_ms), null];
        } catch (error) {
            if (!isRemote(error)) throw error;
            failure = notice('warn', 'The charts cannot be updated.', error.reason);
        }
        draw();
    }

    async function follow() {
        while (!signal.aborted) {
            await load();
            await pause(DELIVERY_MS + (failure ? 0 : PERIOD_MS - toMs % PERIOD_MS));
        }
    }

    element.append(
        heading('Overview', 'Each point covers 10 seconds.', choices),
        notices, tiles, panels,
        card('Restarts and elections', h('a', {href: '#events'}, 'All events'), list));
    addEventListener('resize', draw, {signal});
    document.addEventListener('visibilitychange', load, {signal});
    monitor.subscribe(draw, signal);
    follow();
}
