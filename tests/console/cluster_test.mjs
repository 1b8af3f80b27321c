/*
 * Tests the Cluster screen: membership changes, leadership transfer, and failed or leaderless
 * nodes.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';

const row = (page, name) => page.getByRole('row', {name: new RegExp(`^${name}`)});
const startOptions = async (page) =>
    (await page.getByText(/--id \d+ --join/).textContent()).split(' ').slice(1);

scenario('a follower shows the status, lag, version and size of all members', async (tools) => {
    const {page, cluster, open, see, inspect} = tools;
    const [leader, follower, lost] = await cluster.leaderFirst();
    const {metastore} = JSON.parse(await leader.send('GET', '/version'));
    const shows = ({id}, text) => row(page, `node ${id} .*${text}`).waitFor();
    const serving = `reachable up to date ${metastore} [\\d.]+ \\w*B`;

    await open('#cluster', follower);
    await see(/^for \d+ s, in term \d/);
    await shows(leader, `leader ${serving}`);
    await shows(lost, `voter ${serving}`);
    await follower.killWorker('storaged');
    await row(page, 'storaged WAL and storage 1 [\\d.]+ m?s').waitFor();
    await lost.whileStopped('storaged', async () => {
        for (let i = 0; i < 25; i++) await leader.put(`/${i}`, 'x');
        await shows(lost, '2[5-9] entries');
    });
    await lost.kill();
    await shows(lost, 'unreachable last heard \\d+ s ago – – –');
    await shows(follower, `voter ${serving}`);
    await inspect('cluster');
}, {size: 3});

scenario('zones, leader priorities and round-trip times are shown', async (tools) => {
    const {page, cluster, open, inspect} = tools;
    const [first, second] = cluster.nodes;

    await second.kill();
    await second.start([...second.options, '--zone', 'east', '--leader-priority', '0']);
    await open('#cluster', first);
    await row(page, `node ${second.id} zone east leader priority 0`).waitFor();
    await row(page, 'east 1 1 of 1 no').waitFor();
    await row(page, `from node ${first.id} – [\\d.]+ .?s`).waitFor();
    await page.getByText(`member ${first.id} has no zone`).waitFor();
    await inspect('zones');
}, {size: 2});

scenario('a leadership transfer can be started from a follower', async (tools) => {
    const {cluster, open, see, press, confirm} = tools;
    const [, follower] = await cluster.leaderFirst();

    await open('#cluster', follower);
    await press(`Make leader: node ${follower.id}`);
    await confirm('Transfer leadership');
    await see(`node ${follower.id} · leader`);
    await see(`Node ${follower.id} is now the leader`);
    assert.equal((await follower.status()).node.state, 'leader');
}, {size: 3});

scenario('a follower adds, promotes and removes a member after confirmation', async (tools) => {
    const {page, cluster, open, see, press, confirm, inspect} = tools;
    const [leader, follower] = await cluster.leaderFirst();
    const newcomer = await cluster.prepare();

    await open('#cluster', follower);
    await press('Add member');
    await page.getByRole('dialog').getByLabel('Peer URL').fill(leader.peerUrl);
    await confirm('Add');
    await see(/Server error: .*exist/, page.getByRole('dialog'));
    await inspect('cluster-add');
    await page.getByRole('dialog').getByLabel('Peer URL').fill(newcomer.peerUrl);
    await confirm('Add');
    const options = await startOptions(page);
    const added = `node ${options[1]}`;

    await newcomer.start(options);
    await press(`Remove: ${added}`);
    await confirm('Cancel');
    await press(`Promote: ${added}`);
    await see('The quorum will be 3 of 4 voters');
    await confirm('Promote');
    await see('voter', row(page, added));
    await open('#cluster', newcomer);
    await press(`Make leader: ${added}`);
    await confirm('Transfer leadership');
    await see('leader', row(page, added));
    await inspect('cluster-long-id');
    await open('#cluster', follower);
    await press(`Remove: ${added}`);
    await confirm('Remove');
    await row(page, added).waitFor({state: 'detached'});
    assert.equal((await follower.status()).members.length, 3);
}, {size: 3, requestsFail: true});

scenario('one dialog replaces a lost member, but not one that the quorum needs', async (tools) => {
    const {page, cluster, open, see, press, confirm, inspect} = tools;
    const [leader, follower, lost] = await cluster.leaderFirst();
    const newcomer = await cluster.prepare();

    await lost.kill();
    await open('#cluster', follower);
    await row(page, `node ${lost.id} .*unreachable`).waitFor();
    await press(`Replace: node ${leader.id}`);
    await confirm('Replace');
    await see(/would break the quorum/, page.getByRole('dialog'));
    await inspect('cluster-replace');
    await confirm('Cancel');
    await press(`Replace: node ${lost.id}`);
    await page.getByRole('dialog').getByLabel('Peer URL').fill(newcomer.peerUrl);
    await confirm('Replace');
    await startOptions(page);
    await page.reload();
    const options = await startOptions(page);

    await inspect('cluster-replacing');
    await newcomer.start(options);
    await row(page, `node node${lost.id} .*voter reachable`).waitFor();
}, {size: 3, requestsFail: true});

scenario('a dead node links to another member, and a lost leader is reported', async (tools) => {
    const {page, cluster, value, open, see, press, inspect} = tools;
    const [leader, first, second] = await cluster.leaderFirst();

    await first.put('/a', 'one');
    await open('#keys:/a', first);
    await see(`node ${first.id} · follower`);
    await first.kill();
    await see('This node has not responded since');
    await inspect('dead');
    await page.getByRole('link', {name: `Switch to node ${second.id}`}).click();
    await see(`node ${second.id} · follower`);
    await value.fill('two');
    await press('Save');
    await see('Saved /a');

    await leader.kill();
    await see('Without a leader, this node rejects writes');
    await page.reload();
    await see('version 2');
    await value.fill('three');
    await press('Save');
    await see('Server error: no leader');
    assert.equal(await value.inputValue(), 'three');
    await open('#cluster', second);
    assert.ok(await page.getByRole('button', {name: 'Add member'}).isDisabled());
    await inspect('leaderless');
}, {size: 3, requestsFail: true});

scenario('a member is shown by its name, even a long one with markup', async (tools) => {
    const {page, node, open, see, inspect} = tools;
    const name = `<b>${'x'.repeat(60)}`;

    await node.kill();
    await node.start([...node.options, '--name', name]);
    await open('#cluster');
    await row(page, `node ${name} · this node id ${node.id}`).waitFor();
    await see(`Workers on node ${name}`);
    await inspect('names');
});
