/*
 * The Cluster screen: shows members, workers and resource usage, and changes the membership.
 */
import {call} from './api.js';
import {h, render} from './dom.js';
import {count, duration, latency, plural, size} from './format.js';
import {WORKERS} from './metrics.js';
import {consoleOf, monitor} from './monitor.js';
import {badge, button, card, confirmDialog, field, heading, icon, notice, table, tile, toast}
    from './widgets.js';

const WORKER_ROLES = {apid: 'client API', raftd: 'Raft consensus', storaged: 'WAL and storage'};

const memberById = (id) => monitor.node.members.find((member) => member.id === id);
const voterCount = () => monitor.node.members.filter(({isLearner}) => !isLearner).length;
const quorum = (voters) => `${Math.floor(voters / 2) + 1} of ${voters}`;
const newQuorum = (voters) => `The quorum will be ${quorum(voters)} voters.`;

/* ---- membership changes ---- */

/** Only the leader accepts this call, so any other member redirects to the leader's console. */
function transferLeadership({id}) {
    const {self, leader} = monitor.node;
    const title = `Transfer leadership to node ${id}?`;
    const effect = h('p', `Node ${leader} will bring node ${id} up to date and step down. `,
        'Writes pause briefly, and none are lost.');

    if (leader !== self) {
        const leaderUrl = consoleOf(memberById(leader), `#cluster:lead=${id}`);

        confirmDialog({
            title,
            body: [effect, h('p', 'You must confirm this in the console of the current leader.')],
            verb: `Continue on node ${leader}`,
            act: () => location.assign(leaderUrl),
        });
        return;
    }
    confirmDialog({
        title,
        body: effect,
        verb: 'Transfer leadership',
        async act() {
            await call('maintenance/transfer-leadership', {targetID: id});
            toast(`Node ${id} is now the leader.`);
        },
    });
}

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
    title: `Promote node ${id} to a voter?`,
    body: h('p', `The learner must have caught up with the leader. ${newQuorum(voterCount() + 1)}`),
    verb: 'Promote',
    async act() {
        await call('cluster/member/promote', {ID: id});
        toast(`Node ${id} is now a voter.`);
    },
});

const remove = ({id, isLearner}) => confirmDialog({
    title: `Remove node ${id}?`,
    body: [
        h('p', 'The node will stop. It can rejoin only as a new member with no data. ',
            newQuorum(voterCount() - (isLearner ? 0 : 1))),
        id === monitor.node.self && notice('warn', 'This node serves this page.',
            'You will need to switch to the console of another member.'),
    ],
    verb: 'Remove',
    isDangerous: true,
    async act() {
        await call('cluster/member/remove', {ID: id});
        toast(`Node ${id} was removed.`);
    },
});

/* ---- rendering ---- */

function actions(member, {leader}) {
    const disabled = !leader || monitor.downSinceMs !== null;
    const action = (label, act, tone) => button(label, () => act(member),
        {disabled, class: tone, 'aria-label': `${label}: node ${member.id}`});

    return h('div.bar.end',
        member.isLearner && action('Promote', promote),
        !member.isLearner && member.id !== leader && action('Make leader', transferLeadership),
        (member.isLearner || voterCount() > 1) && action('Remove', remove, 'bad'));
}

/** Renders a member's replication lag. Only the leader has this metric. */
function lag({id}, {metrics, leader, self}) {
    const where = ({member}) => member === id;
    const entries = metrics.all('member_lag_entries', where)[0]?.value;
    const behind = entries > 0 && `${plural(entries, 'entry', 'entries')} behind`;

    if (entries === undefined) {
        return leader !== self && leader !== id && memberById(leader)?.clientUrl
            ? h('a', {href: consoleOf(memberById(leader))}, 'view on leader') : '–';
    }
    if (!metrics.sum('member_connected', where)) return [badge('unreachable', 'bad'), ' ', behind];
    return behind || badge('up to date', 'good');
}

const memberRow = (member, node) => [
    [
        h('strong', `node ${member.id}`),
        member.name && member.name !== `node${member.id}` && ` · ${member.name}`,
        member.id === node.self && h('span.muted', ' · this node'),
    ],
    member.id === node.leader
        ? badge('leader', 'accent') : badge(member.isLearner ? 'learner' : 'voter'),
    lag(member, node),
    member.clientUrl ? h('a.mono', {href: consoleOf(member)}, member.clientUrl) : '–',
    h('span.mono', member.peerUrl),
    actions(member, node),
];

/**
 * Shows the options for starting a new member. A joining node expects its own URL in --cluster at
 * the position of its id, or else last.
 */
function startHint({id, peerUrl}, members) {
    const urls = members.filter((member) => member.id !== id).map((member) => member.peerUrl);

    urls.splice(Number(id) - 1, 0, peerUrl);
    return notice('accent', `Node ${id} has not started yet.`, 'Start it with your ',
        'usual options plus:', h('pre', `--id ${id} --join --cluster ${urls.join(',')}`));
}

function tiles({leader, term, members, version, metrics}) {
    const ledFor = metrics.timeMs / 1000 - metrics.sum('raft_leader_since_timestamp_seconds');
    const hasLeader = leader && metrics.sum('etcd_server_has_leader');

    return h('dl.tiles',
        tile('Leader', leader ? `node ${leader}` : 'none',
            hasLeader ? `for ${duration(ledFor)}, in term ${term}` : 'waiting for an election'),
        tile('Members', count(members.length), `Quorum: ${quorum(voterCount())}`),
        tile('Keys', count(metrics.sum('etcd_debugging_mvcc_keys_total')),
            `revision ${count(metrics.sum('etcd_debugging_mvcc_current_revision'))}`),
        tile('Data', size(metrics.sum('store_bytes')), `${version.storage} engine`));
}

const workers = (metrics) => table(['Worker', 'Role', 'Restarts', 'Total downtime'],
    WORKERS.map((name) => {
        const {restarts, downtime} = metrics.worker(name);

        return [h('strong', name), WORKER_ROLES[name], count(restarts), latency(downtime || NaN)];
    }));

function sizes(metrics) {
    const gap = (high, low) => Math.max(0, metrics.sum(high) - metrics.sum(low));
    const entries = (number) => plural(number, 'entry', 'entries');
    const rows = {
        'Data size limit': size(metrics.sum('store_limit_bytes') || NaN),
        'Memory (all processes)': size(metrics.sum('process_resident_memory_bytes') || NaN),
        'Retained history': plural(gap('etcd_debugging_mvcc_current_revision',
            'etcd_debugging_mvcc_compact_revision'), 'revision'),
        'Log since the last snapshot': entries(gap('log_last_index', 'snapshot_index')),
        'Committed, not yet applied': entries(gap('etcd_server_proposals_committed_total',
            'etcd_server_proposals_applied_total')),
    };

    return h('dl.sizes',
        Object.entries(rows).map(([name, value]) => h('div', h('dt', name), h('dd', value))));
}

export function openCluster(element, signal) {
    let transferee;

    function draw() {
        const {node} = monitor;
        const {self, leader, members, version, metrics} = node;

        render(element,
            heading('Cluster', `As seen by node ${self} · version ${version.metastore} · ` +
                `cluster version ${count(metrics.sum('cluster_version'))}`,
                button([icon('plus'), 'Add member'], add, {class: 'primary', disabled: !leader})),
            tiles(node),
            card('Members', null,
                table(['Member', 'Role', 'Lag', 'Client URL', 'Peer URL', 'Actions'],
                    members.map((member) => memberRow(member, node))),
                leader && members.filter(({clientUrl}) => !clientUrl)
                    .map((member) => startHint(member, members))),
            h('div.pairs',
                card(`Workers on node ${self}`, null, workers(metrics)),
                card(`Resource usage on node ${self}`, null, sizes(metrics))));
        if (leader && memberById(transferee)) {
            history.replaceState(null, '', '#cluster');
            transferLeadership(memberById(transferee));
            transferee = null;
        }
    }

    monitor.subscribe(draw, signal);
    return (argument) => {
        transferee = new URLSearchParams(argument).get('lead');
    };
}
