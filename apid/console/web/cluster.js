/*
 * cluster: the screen of members, workers and sizes, and the changes of the membership.
 */
import {call} from './api.js';
import {h, render} from './dom.js';
import {count, duration, latency, plural, size} from './format.js';
import {WORKERS} from './metrics.js';
import {consoleOf, monitor} from './monitor.js';
import {ask, badge, button, card, field, heading, icon, notice, table, tile, toast}
    from './widgets.js';

const DUTIES = {apid: 'clients', raftd: 'consensus', storaged: 'log and keys'};

const memberById = (id) => monitor.node.members.find((member) => member.id === id);
const voterCount = () => monitor.node.members.filter(({isLearner}) => !isLearner).length;
const quorum = (voters) => `${Math.floor(voters / 2) + 1} of ${plural(voters, 'voter')} must run`;
const outlook = (voters) => `From then on ${quorum(voters)}.`;

/* ---- changes ---- */

/** Only the leader takes this call, so any other member sends the question on to its console. */
function handOver({id}) {
    const {self, leader} = monitor.node;
    const title = `Make node ${id} the leader?`;
    const effect = h('p', `Node ${leader} brings node ${id} up to date and steps down. `,
        'Writes wait for that moment; none is lost.');

    if (leader !== self) {
        const there = consoleOf(memberById(leader), `#cluster:lead=${id}`);

        ask({
            title,
            body: [effect, h('p', 'Only the leader can do that, so you confirm it there.')],
            verb: `Continue on node ${leader}`,
            act: () => location.assign(there),
        });
        return;
    }
    ask({
        title,
        body: effect,
        verb: 'Hand over',
        async act() {
            await call('maintenance/transfer-leadership', {targetID: id});
            toast(`Node ${id} leads now.`);
        },
    });
}

function add() {
    const url = h('input.mono', {type: 'url', required: true, placeholder: 'http://HOST:PORT'});
    const isLearner = h('input', {type: 'checkbox', checked: true});

    ask({
        title: 'Add a member?',
        body: [
            h('p', 'The cluster will expect a new node, and send it all data once you start it.'),
            field('Peer URL', url, 'Where the other members reach it; not the port for clients.'),
            h('label.check', isLearner, 'As a learner, without a vote until it is promoted'),
            h('p.muted', 'A voter counts toward the majority even before it runs.'),
        ],
        verb: 'Add',
        async act() {
            const request = {peerURLs: [url.value], isLearner: isLearner.checked};

            toast(`Node ${(await call('cluster/member/add', request)).member.ID} was added.`);
        },
    });
}

const promote = ({id}) => ask({
    title: `Give node ${id} a vote?`,
    body: h('p', `It must have caught up with the leader. ${outlook(voterCount() + 1)}`),
    verb: 'Promote',
    async act() {
        await call('cluster/member/promote', {ID: id});
        toast(`Node ${id} votes now.`);
    },
});

const remove = ({id, isLearner}) => ask({
    title: `Remove node ${id}?`,
    body: [
        h('p', 'It stops, and can come back only as a new member with an empty data directory. ',
            outlook(voterCount() - (isLearner ? 0 : 1))),
        id === monitor.node.self && notice('warn', 'It serves this page.',
            'You will have to go on with another member.'),
    ],
    verb: 'Remove',
    isDangerous: true,
    async act() {
        await call('cluster/member/remove', {ID: id});
        toast(`Node ${id} was removed.`);
    },
});

/* ---- what is shown ---- */

function actions(member, {leader}) {
    const disabled = !leader || monitor.silentSinceMs !== null;
    const action = (label, act, tone) => button(label, () => act(member),
        {disabled, class: tone, 'aria-label': `${label}: node ${member.id}`});

    return h('div.bar.end',
        member.isLearner && action('Promote', promote),
        !member.isLearner && member.id !== leader && action('Make leader', handOver),
        (member.isLearner || voterCount() > 1) && action('Remove', remove, 'bad'));
}

/** Only the leader knows. */
function lag({id}, {reading, leader, self}) {
    const where = ({member}) => member === id;
    const entries = reading.all('member_lag_entries', where)[0]?.value;
    const behind = entries > 0 && `${plural(entries, 'entry', 'entries')} behind`;

    if (entries === undefined) {
        return leader !== self && leader !== id && memberById(leader)?.clientUrl
            ? h('a', {href: consoleOf(memberById(leader))}, 'see the leader') : '–';
    }
    if (!reading.sum('member_connected', where)) return [badge('unreachable', 'bad'), ' ', behind];
    return behind || badge('up to date', 'good');
}

const memberRow = (member, node) => [
    [h('strong', `node ${member.id}`), member.id === node.self && h('span.muted', ' · this one')],
    member.id === node.leader
        ? badge('leader', 'accent') : badge(member.isLearner ? 'learner' : 'voter'),
    lag(member, node),
    member.clientUrl ? h('a.mono', {href: consoleOf(member)}, member.clientUrl) : '–',
    h('span.mono', member.peerUrl),
    actions(member, node),
];

/** A node that joins finds its own URL at the position of its id, or else last. */
function startHint({id, peerUrl}, members) {
    const urls = members.filter((member) => member.id !== id).map((member) => member.peerUrl);

    urls.splice(Number(id) - 1, 0, peerUrl);
    return notice('accent', `Node ${id} has not run yet.`, 'If it was added, start it with your ',
        'usual options and:', h('pre', `--id ${id} --join --cluster ${urls.join(',')}`));
}

function figures({leader, term, members, version, reading}) {
    const ledFor = reading.timeMs / 1000 - reading.sum('raft_leader_since_timestamp_seconds');
    const isLed = leader && reading.sum('raft_has_leader');

    return h('dl.tiles',
        tile('Leader', leader ? `node ${leader}` : 'none',
            isLed ? `for ${duration(ledFor)}, in term ${term}` : 'waiting for an election'),
        tile('Members', count(members.length), quorum(voterCount())),
        tile('Keys', count(reading.sum('store_keys')),
            `revision ${count(reading.sum('store_revision'))}`),
        tile('Data', size(reading.sum('store_bytes')), `${version.storage} engine`));
}

const workers = (reading) => table(['Worker', 'Looks after', 'Restarts', 'Away in all'],
    WORKERS.map((name) => {
        const {restarts, downtime} = reading.worker(name);

        return [h('strong', name), DUTIES[name], count(restarts), latency(downtime || NaN)];
    }));

function sizes(reading) {
    const gap = (high, low) => Math.max(0, reading.sum(high) - reading.sum(low));
    const entries = (number) => plural(number, 'entry', 'entries');
    const rows = {
        'Limit of data': size(reading.sum('store_limit_bytes') || NaN),
        'Memory of all processes': size(reading.sum('process_resident_memory_bytes') || NaN),
        'History': plural(gap('store_revision', 'store_compact_revision'), 'revision'),
        'Log since the last snapshot': entries(gap('log_last_index', 'snapshot_index')),
        'Committed, not yet applied': entries(gap('raft_commit_index', 'store_applied_index')),
    };

    return h('dl.sizes',
        Object.entries(rows).map(([name, value]) => h('div', h('dt', name), h('dd', value))));
}

export function openCluster(element, signal) {
    let successor;

    function draw() {
        const {node} = monitor;
        const {self, leader, members, version, reading} = node;

        render(element,
            heading('Cluster', `As node ${self} sees it · version ${version.metastore}`,
                button([icon('plus'), 'Add member'], add, {class: 'primary', disabled: !leader})),
            figures(node),
            card('Members', null,
                table(['Member', 'Role', 'Lag', 'For clients', 'For peers', 'Actions'],
                    members.map((member) => memberRow(member, node))),
                leader && members.filter(({clientUrl}) => !clientUrl)
                    .map((member) => startHint(member, members))),
            h('div.pairs',
                card(`Workers of node ${self}`, null, workers(reading)),
                card(`Sizes on node ${self}`, null, sizes(reading))));
        if (leader && memberById(successor)) {
            history.replaceState(null, '', '#cluster');
            handOver(memberById(successor));
            successor = null;
        }
    }

    monitor.subscribe(draw, signal);
    return (argument) => {
        successor = new URLSearchParams(argument).get('lead');
    };
}
