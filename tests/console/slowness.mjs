/*
 * Plants causes of slowness in real clusters, and checks that every member and the console name
 * them. Healthy clusters must report nothing. `make test-slowness` runs this file.
 */
import assert from 'node:assert/strict';
import {once} from 'node:events';
import {Agent, request} from 'node:http';
import {setTimeout as pause} from 'node:timers/promises';
import {Worker} from 'node:worker_threads';

import {scenario} from './fixture.mjs';
import {eventually, freePort} from './nodes.mjs';

const {MS_CONSOLE_DIR, MS_SLOW_SYNC, HEALTHY_SECONDS, ONLY} = process.env;
const CULPRIT = '127.0.0.77';
/** On a small machine, the overload must not cause elections or outages. */
const TIMEOUTS = ['--election-timeout', '3s', '--request-timeout', '60s'];
const DEFAULT_THRESHOLD = ['--slow-request-threshold', '500'];
const CLIENTS_MAX = 3000;
const DIAGNOSIS = {timeoutMs: 90000, pollMs: 1000};

/** Puts node.proxy in front of a node's peer port, and returns the node's options for that. */
async function delayPeerPort(node, delayMs = 0) {
    const port = await freePort();

    node.proxy = new Worker(new URL('delay.mjs', import.meta.url),
        {workerData: {from: new URL(node.peerUrl).port, to: port, delayMs}});
    await once(node.proxy, 'message');
    node.proxy.unref();
    return ['--listen-peer-urls', `http://127.0.0.1:${port}`];
}

/** Defines a test with the members db-1 to db-3. */
function trial(name, body, optionsOf = () => []) {
    if (!name.match(ONLY)) return;
    scenario(name, async (tools) => {
        tools.page.setDefaultTimeout(DIAGNOSIS.timeoutMs);
        await tools.cluster.bootstrap(3, async (node) =>
            ['--name', `db-${node.id}`, ...TIMEOUTS, ...DEFAULT_THRESHOLD, ...await optionsOf(node)]);
        await body({...tools, name}, await tools.cluster.leaderFirst());
    }, {size: 0});
}

async function slowDownDisk(node) {
    await node.kill();
    node.launcher = [MS_SLOW_SYNC, 400];
    await node.start();
}

/**
 * Runs body while each load's `clients` repeat its request. A * in the path is their number. While
 * responses take less than targetMs, clients are added, so that any machine gets overloaded.
 */
async function whileSending(loads, body) {
    const agent = new Agent({keepAlive: true, maxFreeSockets: Infinity});
    let isOver = false;

    async function repeat(load, number) {
        const {node, path, data, pauseMs = 0, targetMs = 0, ...options} = load;

        for (; !isOver; await pause(2 * Math.random() * pauseMs)) {
            const startMs = Date.now();

            await new Promise((resolve) => {
                request(node.url + path.replace('*', number), {agent, ...options}, (got) => got.resume())
                    .on('error', resolve).on('close', resolve).end(data);
            });
            if (Date.now() - startMs < targetMs && number % 4 === 0 && load.clients < CLIENTS_MAX) {
                repeat(load, load.clients++);
            }
        }
    }

    loads.forEach((load) => Array.from({length: load.clients}, (_, number) => repeat(load, number)));
    try {
        await body();
    } finally {
        isOver = true;
        agent.destroy();
    }
}

const writers = (node) => ({node, clients: 4, method: 'PUT', path: '/app/*', pauseMs: 200});
const batchOf = (count, value) =>
    JSON.stringify(Object.fromEntries(Array.from({length: count}, (_, i) => [i, value])));

const healthAt = async (node, ...flags) =>
    JSON.parse((await node.ctl(...flags, '--json', 'status')).stdout).health;
const eventsAt = async (node) => (await node.call('admin/events', {kinds: ['slow']})).events ?? [];

/** Waits until `status` at a node has a finding with these fields. */
const finds = (node, fields, ...flags) => eventually(async () => {
    const {state, slow} = await healthAt(node, ...flags);
    const matches = (found) => Object.entries(fields).every(([name, value]) => found[name] === value);

    assert.ok(slow.some(matches), JSON.stringify({fields, slow}));
    assert.equal(state, 'healthy');
}, DIAGNOSIS);

/** Checks everything that must show why `member` is slow. */
async function expectSlow({cluster, page, open, see, report, name}, member, fields, text) {
    const other = cluster.nodes.find((node) => node !== member);

    for (const node of cluster.nodes) {
        await finds(node, {member: member.id, cause_member: member.id, ...fields});
        await Promise.all(['/readyz', '/livez', '/health'].map((path) => node.send('GET', path)));
    }
    await eventually(async () => {
        const {stdout} = await other.ctl('status');
        const events = await eventsAt(member);

        assert.match(stdout, /^cluster +healthy but slow/);
        assert.match(stdout, new RegExp(text));
        assert.ok(events.some(({cause}) => cause === fields.cause));
        assert.doesNotMatch(JSON.stringify(events), /prefix|client|ended/);
        assert.match(String(await member.send('GET', '/metrics')), /^metastore_slow 1$/m);
        stdout.match(/^slow .*/gm).forEach(report);
    }, DIAGNOSIS);
    await open('', other);
    await page.locator('.plot svg').first().waitFor();
    await eventually(async () => {
        await see(new RegExp(text, 'i'));
        await page.screenshot({path: `${MS_CONSOLE_DIR}/slow-${name}.png`, caret: 'initial'});
        assert.ok(await page.getByText('The cluster is slow').isVisible());
    }, DIAGNOSIS);
}

trial('leader-disk', async (tools, [former, leader]) => {
    await slowDownDisk(leader);
    await eventually(() => former.call('maintenance/transfer-leadership', {targetID: leader.id}));
    await whileSending([writers(leader)], () => expectSlow(tools, leader, {cause: 'disk'},
        `slow requests on member db-${leader.id} .* the disk of member db-${leader.id}`));
});

trial('follower-disk', async (tools, [leader, follower]) => {
    const text = `the disk of member db-${follower.id}`;

    await slowDownDisk(follower);
    await whileSending([writers(leader)], () => expectSlow({...tools, name: 'unused-follower-disk'},
        follower, {cause: 'disk', request_ms: 0}, text));
    await whileSending([writers(follower)], () =>
        expectSlow(tools, follower, {cause: 'disk'}, `slow requests .* ${text}`));
});

trial('link', (tools, [leader, follower]) => whileSending([writers(follower)], async () => {
    for (const {proxy} of [leader, follower]) proxy.postMessage(200);
    await expectSlow(tools, follower, {cause: 'link', cause_peer: leader.id},
        `slow requests .* the link between members db-${follower.id} and db-${leader.id}`);
    for (const {proxy} of [leader, follower]) proxy.postMessage(0);
    await eventually(async () => {
        assert.deepEqual((await healthAt(leader)).slow, []);
        assert.deepEqual((await eventsAt(follower)).map(({cause}) => cause), ['link', 'ended']);
    }, DIAGNOSIS);
}), delayPeerPort);

/** Fills a prefix that ends with a slash, and returns a load that lists it. */
async function listsOf(node, prefix) {
    const range = {key: btoa(prefix), range_end: btoa(prefix.replace(/.$/, '0'))};

    for (let i = 0; i < 30; i++) await node.send('PATCH', `${prefix}${i}/`, batchOf(1000, 'pod'));
    return {node, clients: 4, targetMs: 1500, localAddress: CULPRIT, method: 'POST',
        path: '/v3/kv/range', data: JSON.stringify(range)};
}

trial('lists', async (tools, [, node]) => {
    const key = '/registry/pods/';
    const lists = await listsOf(node, key);

    await whileSending([writers(node), lists], () => expectSlow(tools, node,
        {cause: 'reads', client: CULPRIT, prefix: key}, `large lists .*${key}.* ${CULPRIT}`));
});

trial('flood', async (tools, [leader, node]) => {
    const flood = {node, clients: 128, localAddress: CULPRIT, method: 'PATCH', path: '/jobs/*/',
        data: batchOf(200, 'job'), targetMs: 1500};

    await whileSending([writers(leader), writers(node), flood], () => expectSlow(tools, node,
        {cause: 'writes', client: CULPRIT, prefix: '/jobs/'}, `flood of writes.*/jobs/.* ${CULPRIT}`));
});

trial('permissions', async (tools, [leader, node]) => {
    const lists = await listsOf(node, '/app/');

    await leader.enableAuthentication();
    for (const line of [
        'user add bob:pw', 'role add one', 'role grant-permission one read /app/', 'user grant-role bob one',
    ]) await leader.ctl('--user=root:rootpw', ...line.split(' '));
    const {token} = await leader.call('auth/authenticate', {name: 'alice', password: 'pw'});

    await whileSending([{...lists, headers: {Authorization: token}}], async () => {
        for (const [user, client, prefix] of [
            ['root:rootpw', `alice@${CULPRIT}`, '/app/'], ['alice:pw', undefined, '/app/'], ['bob:pw'],
        ]) await finds(leader, {member: node.id, client, prefix}, `--user=${user}`);
        assert.doesNotMatch((await leader.ctl('--user=bob:pw', 'status')).stdout, /alice|\/app/);
    });
});

/** Runs reads, writes, watches, backups and waits for a lock, and checks that nothing is reported. */
async function expectNothing(nodes, seconds, pauseMs) {
    const lock = {name: btoa('/lock')};
    const loads = nodes.flatMap((node) => [{...writers(node), pauseMs},
        {node, clients: 2, path: '/app/?prefix=true', pauseMs},
        {node, clients: 1, path: '/app/?prefix=true&watch=true'},
        {node, clients: 1, method: 'POST', path: '/v3/maintenance/snapshot', data: '{}', pauseMs: 20000}]);
    const endMs = Date.now() + 1000 * seconds;

    await whileSending(loads, () => Promise.all(nodes.map(async (node) => {
        while (Date.now() < endMs) {
            const {key} = await node.call('lock/lock', lock);

            await pause(1000);
            await node.call('lock/unlock', {key});
            assert.equal((await node.call('admin/status')).health.slow, undefined);
        }
        assert.deepEqual(await eventsAt(node), []);
        assert.ok((await node.status()).node.revision > seconds);
    })));
}

trial('distant-zones', async (tools, nodes) => {
    await expectNothing(nodes, 30, 4000);
    assert.match(nodes[1].log, /slow request.*Put/);
}, async (node) => ['--zone', `zone-${node.id}`, ...await delayPeerPort(node, 150)]);

trial('healthy', (tools, nodes) => expectNothing(nodes, HEALTHY_SECONDS, 200));
