/*
 * The panel at the top of the page that states whether the cluster is healthy. The state and the
 * reasons come from the node, so they are the same as in `metastorectl status`.
 */
import {h} from './dom.js';
import {clock, dateAndSecond, duration, plural, sentence, size} from './format.js';
import {consoleOf, monitor, nameOf} from './monitor.js';
import {badge} from './widgets.js';

const STATES = {
    healthy: {tone: 'good', title: 'The cluster is healthy'},
    slow: {tone: 'warn', title: 'The cluster is slow'},
    degraded: {tone: 'warn', title: 'The cluster is degraded'},
    unavailable: {tone: 'bad', title: 'The cluster is unavailable'},
    unknown: {tone: 'warn', title: 'The health of the cluster is unknown'},
};

/** The last backup counts as overdue when it is this many intervals old. */
const OVERDUE_INTERVALS = 2;

/** The archive counts as overdue when its lag exceeds its interval by this much. */
const ARCHIVE_OVERDUE_S = 60;

/** Only the title is a live region, because the reasons contain times that change every second. */
const panel = ({tone, title}, ...body) =>
    h('section.notice.health', {class: tone, 'aria-label': 'Cluster health'},
        h('strong', {role: 'status'}, title), body);

/** Describes the last scheduled backup of this node. */
export function lastBackup(metrics) {
    const startedAt = metrics.sum('backup_last_success_timestamp_seconds');
    const interval = metrics.sum('backup_interval_seconds');
    const age = metrics.timeMs / 1000 - startedAt;

    if (!startedAt && !interval) return 'not scheduled';
    if (!startedAt) {
        return metrics.sum('backup_failures_total') > 0 ? badge('failed', 'bad') : 'none yet';
    }
    return [`${duration(age)} ago, ${size(metrics.sum('backup_last_size_bytes'))} `,
        interval > 0 && age > OVERDUE_INTERVALS * interval && badge('overdue', 'bad')];
}

/** Describes how far this node's archive is behind, or returns false if it does not archive. */
function archiveLag(metrics) {
    const [lag, interval] = ['lag', 'interval'].map((name) => metrics.sum(`backup_archive_${name}_seconds`));

    return interval > 0 &&
        [`${duration(lag)} behind `, lag > interval + ARCHIVE_OVERDUE_S && badge('overdue', 'bad')];
}

/** Describes the time from which this node's backups and archive can restore every time. */
function restorableSince(metrics) {
    const since = metrics.sum('backup_restorable_since_timestamp_seconds');

    return since > 0 ? dateAndSecond(since) : 'unknown';
}

function toleranceOf({state, voters, tolerance}) {
    if (state !== 'healthy' && state !== 'degraded') return null;
    if (tolerance > 0) return `The cluster can tolerate ${plural(tolerance, 'more voter failure')}.`;
    return voters < 3
        ? `With ${plural(voters, 'voter')}, the cluster cannot tolerate a failure.`
        : 'The cluster cannot tolerate another voter failure.';
}

/** Links to the consoles of the other members, except those that are known to be unreachable. */
function switchLinks(node) {
    const others = node?.members.filter(({id, clientUrl, reachability}) =>
        id !== node.self && clientUrl && (!monitor.isCurrent || reachability !== 'unreachable'));

    return others?.length > 0 && h('div.bar', others.map((member) =>
        h('a.button', {href: consoleOf(member)}, `Switch to node ${nameOf(member.id)}`)));
}

function facts({self, leader, health, metrics}) {
    const unknown = health.state === 'unknown' && 'unknown';
    const rows = {
        'Healthy voters': unknown || `${health.healthyVoters} of ${health.voters}`,
        'Leader': leader ? `node ${nameOf(leader)}` : unknown || 'none',
        [`Last backup on node ${nameOf(self)}`]: lastBackup(metrics),
        ...archiveLag(metrics) && {'Archive': archiveLag(metrics), 'Restorable since': restorableSince(metrics)},
    };

    return h('div.bar.facts',
        h('dl.bar.grow',
            Object.entries(rows).map(([name, value]) => h('div', h('dt', name), h('dd', value)))),
        h('div.bar', h('a', {href: '#cluster'}, 'Members'), h('a', {href: '#events'}, 'Events')));
}

/** Returns the panel. Other screens than the landing page show only problems, with less detail. */
export function healthPanel({isLanding}) {
    const {node, failure, respondedMs} = monitor;

    if (monitor.isLoading) return isLanding && panel({title: 'Checking the cluster…'});
    if (!monitor.isCurrent) {
        return panel({...STATES.unknown, tone: 'bad'},
            h('p', failure ?? `This node has not responded since ${clock(respondedMs)}.`,
                ' The data shown may be out of date. The page reconnects automatically.'),
            switchLinks(node));
    }
    const {health} = node;
    const state = health.state === 'healthy' && health.slow.length > 0 ? 'slow' : health.state;
    const reasons = [...health.reasons, ...health.slow];
    const tolerance = toleranceOf(health);
    const isImpaired = node.members.find(({id}) => id === node.self)?.problems.length !== 0;

    return (isLanding || state !== 'healthy') && panel(
        STATES[state] ?? STATES.unknown,
        reasons.length > 0 && h('ul', reasons.map((text) => h('li', sentence(text)))),
        tolerance && h('p', tolerance),
        !node.leader && !isLanding && h('p', 'Without a leader, this node rejects writes, and its ',
            'data may be out of date.'),
        isLanding && facts(node),
        (isImpaired || health.state === 'unknown') && switchLinks(node));
}
