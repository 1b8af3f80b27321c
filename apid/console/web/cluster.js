/*
 * The Cluster screen: shows members, workers and resource usage, and changes the membership.
 */
import {call} from './api.js';
import {h, render} from './dom.js';
import {count, duration, latency, plural, size} from './format.js';
import {lastBackup} from './health.js';
import {WORKERS} from './metrics.js';
import {consoleOf, monitor, nameOf} from './monitor.js';
import {badge, button, card, confirmDialog, field, heading, icon, notice, table, tile, toast}
    from './widgets.js';

const WORKER_ROLES = {apid: 'client API', raftd: 'Raft consensus', storaged: 'WAL and storage'};
const COLUMNS = ['Member', 'Role', 'Status', 'Lag', 'Version', 'Size', 'URLs', 'Actions'];

const voterCount = () => monitor.node.members.filter(({isLearner}) => !isLearner).length;
const quorum = (voters) => `${Math.floor(voters / 2) + 1} of ${voters}`;
const newQuorum = (voters) => `The quorum will be ${quorum(voters)} voters.`;

/* ---- membership changes ---- */

const transferLeadership = ({id, priority}) => confirmDialog({
    title: `Transfer leadership to node ${nameOf(id)}?`,
    body: h('p', `Node ${nameOf(monitor.node.leader)} will bring node ${nameOf(id)} up to date `,
        'and step down. Writes pause briefly, and none are lost.',
        monitor.node.members.some((other) => !other.isLearner && other.priority > priority) &&
            ' Leadership will then move to a healthy member with a higher leader priority.'),
    verb: 'Transfer leadership',
    async act() {
        await call('admin/member', {operation: 'TRANSFER_LEADERSHIP', ID: id});
        toast(`Node ${nameOf(id)} is now the leader.`);
    },
});

function add() {
    const url = h('input.mono', {type: 'url', required: true, placeholder: 'http://HOST:PORT'});
    const isLearner = h('input', {type: 'checkbox', checked: true});

    confirmDialog({
        title: 'Add a member?',
        body: [
            h('p', 'After you start the new node, the cluster will replicate all data to it.'),
            field('Peer URL', url, 'The address that other members use, not the client port.'),
            h('label.check', isLearner, 'Add as a learner (does not vote until promoted)'),
            h('p.muted', 'A new voter counts toward the quorum even before it is started.'),
        ],
        verb: 'Add',
        async act() {
            const request = {peerURLs: [url.value], isLearner: isLearner.checked};

            toast(`Node ${(await call('cluster/member/add', request)).member.ID} was added.`);
        },
    });
}

const promote = ({id}) => confirmDialog({
    title: `Promote node ${nameOf(id)} to a voter?`,
    body: h('p', `The learner must have caught up with the leader. ${newQuorum(voterCount() + 1)}`),
    verb: 'Promote',
    async act() {
        await call('cluster/member/promote', {ID: id});
        toast(`Node ${nameOf(id)} is now a voter.`);
    },
});

const remove = ({id, isLearner}) => confirmDialog({
    title: `Remove node ${nameOf(id)}?`,
    body: [
        h('p', 'The node will stop. It can rejoin only as a new member with no data. ',
            newQuorum(voterCount() - (isLearner ? 0 : 1))),
        id === monitor.node.self && notice('warn', 'This node serves this page.',
            'You will need to switch to the console of another member.'),
    ],
    verb: 'Remove',
    isDangerous: true,
    async act() {
        const name = nameOf(id);

        await call('cluster/member/remove', {ID: id});
        toast(`Node ${name} was removed.`);
    },
});

function replace({id, peerUrl, reachability}) {
    const url = h('input.mono', {required: true, value: peerUrl});

    confirmDialog({
        title: `Replace node ${nameOf(id)}?`,
        body: [
            h('p', 'A new member takes its name and role. This page will show how to start the ',
                'new node, and its progress. The cluster continues if you close the page.'),
            field('Peer URL of the new node', url),
            reachability !== 'unreachable' && notice('warn', 'This node is running.',
                'With the same URL, it stops now. With another, it stops when the new one is ready.',
                id === monitor.node.self && ' You will then need the console of another member.'),
        ],
        verb: 'Replace',
        isDangerous: true,
        act: () => call('admin/member', {operation: 'REPLACE', ID: id, peer_url: url.value}),
    });
}

/* ---- rendering ---- */

function actions(member, {leader}) {
    const disabled = !leader || !monitor.isCurrent;
    const action = (label, act, tone) => button(label, () => act(member),
        {disabled, class: tone, 'aria-label': `${label}: node ${nameOf(member.id)}`});

    return h('div.bar.end',
        member.isLearner && action('Promote', promote),
        !member.isLearner && member.id !== leader && member.reachability !== 'unreachable' &&
            action('Make leader', transferLeadership),
        !member.nextStep && action('Replace', replace),
        (member.isLearner || voterCount() > 1) && action('Remove', remove, 'bad'));
}

function statusOf({reachability, problems, silentSeconds}) {
    if (!monitor.isCurrent || reachability === 'unknown') return badge('unknown');
    if (reachability === 'one_way') return badge('one direction only', 'bad');
    if (reachability === 'unconfirmed') return badge('not confirmed by the leader', 'warn');
    if (reachability !== 'reachable') {
        return [badge(reachability, 'bad'),
            silentSeconds >= 0 && h('p.muted', `last heard ${duration(silentSeconds)} ago`)];
    }
    return problems.length === 0 ? badge('reachable', 'good')
        : ['reachable', ...problems].map((name) => h('p', badge(name.replaceAll('_', ' '), 'warn')));
}

function lagOf({lag, problems}) {
    if (!monitor.isCurrent || Number.isNaN(lag)) return '–';
    /* A member without a leader may have missed commits that this node has missed too. */
    if (lag === 0 && problems.includes('no_leader')) return '–';
    return lag > 0 ? plural(lag, 'entry', 'entries') : 'up to date';
}

const memberRow = (member, node) => [
    [
        h('strong', `node ${nameOf(member.id)}`),
        member.id === node.self && h('span.muted', ' · this node'),
        nameOf(member.id) === member.name && h('p.muted', `id ${member.id}`),
        member.zone && h('p.muted', `zone ${member.zone}`),
        node.members.some(({priority}) => priority !== 1) &&
            h('p.muted', `leader priority ${member.priority}`),
    ],
    member.id === node.leader && monitor.isCurrent
        ? badge('leader', 'accent') : badge(member.isLearner ? 'learner' : 'voter'),
    statusOf(member),
    lagOf(member),
    member.version ?? '–',
    size(member.sizeBytes),
    [
        member.clientUrl && h('p', h('span.muted', 'client '),
            h('a.mono', {href: consoleOf(member)}, member.clientUrl)),
        h('p', h('span.muted', 'peer '), h('span.mono', member.peerUrl)),
    ],
    actions(member, node),
];

/** Shows what a new member is waiting for. The indented lines are command lines. */
function nextStepOf({nextStep}) {
    const [title, ...lines] = nextStep.split('\n');

    return notice('accent', title,
        ...lines.map((line) => h(line.startsWith(' ') ? 'pre' : 'p', line.trim())));
}

function survival({survivesLoss}, {state}) {
    if (!monitor.isCurrent || (!survivesLoss && state === 'unknown')) return badge('unknown');
    return survivesLoss ? badge('yes', 'good') : badge('no', 'bad');
}

const zones = (health) => table(['Zone', 'Members', 'Healthy voters', 'Cluster survives its loss'],
    health.zones.map((zone) => [h('strong', zone.name), count(zone.members),
        `${zone.healthyVoters} of ${zone.voters}`, survival(zone, health)]));

const roundTrips = (members) => table(
    ['Member', ...members.map(({id}) => `To node ${nameOf(id)}`)],
    members.map((from) => [h('strong', `from node ${nameOf(from.id)}`),
        ...members.map(({id}) => latency(monitor.isCurrent ? from.roundTrips.get(id) ?? NaN : NaN))]));

function leaderTile({leader, term, state, metrics}) {
    const ledFor = metrics.timeMs / 1000 - metrics.sum('raft_leader_since_timestamp_seconds');
    const hasLeader = leader && metrics.sum('etcd_server_has_leader');

    if (!monitor.isCurrent || state === 'unknown') return tile('Leader', 'unknown');
    return tile('Leader', leader ? `node ${nameOf(leader)}` : 'none',
        hasLeader ? `for ${duration(ledFor)}, in term ${term}` : 'waiting for an election');
}

function tiles(node) {
    const {members, version, metrics} = node;

    return h('dl.tiles',
        leaderTile(node),
        tile('Members', count(members.length), `Quorum: ${quorum(voterCount())}`),
        tile('Keys', count(metrics.sum('etcd_debugging_mvcc_keys_total')),
            `revision ${count(metrics.sum('etcd_debugging_mvcc_current_revision'))}`),
        tile('Data', size(metrics.sum('etcd_mvcc_db_total_size_in_bytes')),
            `${version.storage} engine`));
}

const workers = (metrics) => table(['Worker', 'Role', 'Restarts', 'Total downtime'],
    WORKERS.map((name) => {
        const {restarts, downtime} = metrics.worker(name);

        return [h('strong', name), WORKER_ROLES[name], count(restarts), latency(downtime || NaN)];
    }));

function sizes(metrics) {
    const gap = (high, low) => Math.max(0, metrics.sum(high) - metrics.sum(low));
    const entries = (number) => plural(number, 'entry', 'entries');
    const historyStart = metrics.sum('history_start_timestamp_seconds');
    const historyAge = Math.max(0, metrics.timeMs / 1000 - historyStart);
    const rows = {
        'Used by the engine': size(metrics.sum('store_bytes')),
        'Data size limit': size(metrics.sum('store_limit_bytes') || NaN),
        'Memory (all processes)': size(metrics.sum('process_resident_memory_bytes') || NaN),
        'Last backup': lastBackup(metrics),
        'Retained history': plural(gap('etcd_debugging_mvcc_current_revision',
            'etcd_debugging_mvcc_compact_revision'), 'revision') +
            (historyStart ? `, since ${duration(historyAge)} ago` : ''),
        'Log since the last snapshot': entries(gap('log_last_index', 'snapshot_index')),
        'Committed, not yet applied': entries(gap('etcd_server_proposals_committed_total',
            'etcd_server_proposals_applied_total')),
    };

    return h('dl.sizes',
        Object.entries(rows).map(([name, value]) => h('div', h('dt', name), h('dd', value))));
}

export function openCluster(element, signal) {
    function draw() {
        const {node} = monitor;
        const {self, leader, members, health, version, metrics} = node;
        const columns = node.isRoot ? COLUMNS : COLUMNS.slice(0, -1);

        render(element,
            heading('Cluster', `As seen by node ${nameOf(self)} · version ${version.metastore} · ` +
                `cluster version ${count(metrics.sum('cluster_version'))}`,
                node.isRoot && button([icon('plus'), 'Add member'], add,
                    {class: 'primary', disabled: !leader || !monitor.isCurrent})),
            tiles(node),
            card('Members', null,
                h('div.members', table(columns, members.map((member) => memberRow(member, node).slice(0, columns.length)))),
                !node.isRoot && h('p.muted', 'Changing the members requires the root role.'),
                leader && members.filter(({nextStep}) => nextStep).map(nextStepOf),
                health.notes.map((note) => notice('warn', 'Note:', `${note}.`))),
            health.zones.length > 0 && card('Zones', null, zones(health)),
            members.length > 1 && card('Round-trip times', null, roundTrips(members)),
            h('div.pairs',
                card(`Workers on node ${nameOf(self)}`, null, workers(metrics)),
                card(`Resource usage on node ${nameOf(self)}`, null, sizes(metrics))));
    }

    monitor.subscribe(draw, signal);
}
