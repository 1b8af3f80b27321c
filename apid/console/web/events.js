/*
 * The Events screen: this node's event history, newest first. #events:KIND shows only one kind.
 */
import {call, isRemote, pause} from './api.js';
import {h, render} from './dom.js';
import {count, dateAndTime, sentence} from './format.js';
import {consoleOf, monitor, nameOf} from './monitor.js';
import {badge, button, heading, notice, table} from './widgets.js';

const PAGE_EVENTS = 100;
const POLL_MS = 2000;

/** The kinds of MS_EVENT_KINDS in common/node/event.h. */
const KINDS = {
    election: 'Election',
    node: 'Start or stop',
    worker: 'Worker',
    slow_fsync: 'Slow fsync',
    write_stall: 'Write stall',
    membership: 'Membership',
    alarm: 'Alarm',
    quarantine: 'Quarantine',
    cluster_version: 'Cluster version',
    backup: 'Backup',
    standby: 'Standby',
    slow: 'Slow period',
    history: 'Early compaction',
    request: 'Request',
    undo: 'Undo',
};
const TONES = {warning: 'warn', error: 'bad'};

function timeOf(timeMs) {
    const iso = new Date(Number(timeMs)).toISOString();

    return h('time.whole', {datetime: iso, title: iso}, dateAndTime(Number(timeMs)));
}

const row = ({time_ms: timeMs, kind, severity, cause = '', message = '', ...repeats}) => [
    timeOf(timeMs),
    badge([KINDS[kind] ?? kind, TONES[severity] && ` · ${severity}`], TONES[severity]),
    cause.replaceAll('_', ' ') || '–',
    [sentence(message), repeats.count > 1 && h('p.muted',
        `${count(Number(repeats.count))} similar events until `, timeOf(repeats.last_time_ms))],
];

/** Each member has a history of its own, and the old leader often knows best why it was replaced. */
function otherHistories() {
    const {self, members = []} = monitor.node ?? {};
    const others = members.filter(({id, clientUrl}) => id !== self && clientUrl);

    return others.length > 0 && ['Events of', others.map((member) =>
        h('a', {href: consoleOf(member)}, `node ${nameOf(member.id)}`))];
}

export function openEvents(element, signal) {
    const kinds = h('select', {onchange: () => location.assign(`#events:${kinds.value}`)},
        Object.entries({'': 'All kinds', ...KINDS})
            .map(([value, name]) => h('option', {value}, name)));
    const [others, failure, list] =
        [h('div.bar.muted'), h('div', {role: 'alert'}), h('div.stack.tight.event-list')];
    const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
    let controller = null;

    function draw({events = [], more = false}, limit) {
        render(list,
            events.length > 0
                ? table(['Time', 'Kind', 'Cause', 'Event'], events.toReversed().map(row))
                : h('p.muted', `This node has recorded no events${kinds.value && ' of this kind'}.`),
            more && button('Show older', () => follow(limit + PAGE_EVENTS)));
    }

    /** Shows the newest events until the function is called again. */
    async function follow(limit) {
        controller?.abort();
        controller = new AbortController();
        const limits = {signal: AbortSignal.any([signal, controller.signal])};
        const request = {limit, kinds: kinds.value ? [kinds.value] : []};

        for (; !limits.signal.aborted; await pause(POLL_MS)) {
            try {
                if (!document.hidden) draw(await call('admin/events', request, limits), limit);
                render(failure);
            } catch (error) {
                if (!isRemote(error)) throw error;
                if (error.isDenied) render(list);
                render(failure, notice('warn', 'The events cannot be loaded.', error.reason,
                    !error.isDenied && ' The page tries again automatically.'));
            }
        }
    }

    element.append(
        heading('Events', `What this node has recorded. Times are in your time zone, ${zone}.`,
            h('label.kinds', 'Kind', kinds)),
        failure, h('section.card', list), others);
    monitor.subscribe(() => render(others, otherHistories()), signal);
    return (kind) => {
        kinds.value = Object.hasOwn(KINDS, kind) ? kind : '';
        render(list, h('p.muted', 'Loading…'));
        follow(PAGE_EVENTS);
    };
}
