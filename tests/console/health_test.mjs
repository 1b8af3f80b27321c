/*
 * Tests the health panel with real faults.
 */
import assert from 'node:assert/strict';
import {rmSync, writeFileSync} from 'node:fs';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const panelOf = (page) => page.getByRole('region', {name: 'Cluster health'});

scenario('the landing page follows the loss of a member and of the quorum', async (tools) => {
    const {page, cluster, open, see, inspect} = tools;
    const [leader, survivor, lost] = await cluster.leaderFirst();
    const panel = panelOf(page);

    await open('', survivor);
    await see('The cluster is healthy', panel);
    await see('The cluster can tolerate 1 more voter failure', panel);
    assert.match(await page.getByRole('main').innerText(), /^The cluster is healthy/);
    await inspect('health-healthy');

    await lost.kill();
    await see('The cluster is degraded', panel);
    await see(`Member ${lost.id} is unreachable`, panel);
    await see('The cluster cannot tolerate another voter failure', panel);
    await see('2 of 3', panel);
    await inspect('health-degraded');

    await leader.kill();
    await see('The cluster is unavailable', panel);
    await page.reload();
    await see('No quorum: this member reaches 1 of 3 voters', panel);
    await inspect('health-unavailable');

    /* A node that starts without a quorum has never known a leader. */
    await survivor.kill();
    await survivor.start(survivor.options, '/livez');
    await page.reload();
    await see('No quorum', panel);

    await Promise.all([leader.start(), lost.start()]);
    await see('The cluster is healthy', panel);
    await open('#keys', survivor);
    await panel.waitFor({state: 'detached'});
}, {size: 3, requestsFail: true});

scenario('a node that hangs or dies is not shown as healthy', async (tools) => {
    const {page, node, open, see, inspect} = tools;
    const panel = panelOf(page);
    const isUnknown = async (reason) => {
        await see(reason, panel);
        await see('The health of the cluster is unknown', panel);
        assert.equal(await page.getByText(/is healthy|can tolerate|1 of 1/).count(), 0);
    };

    await open('');
    await see('With 1 voter, the cluster cannot tolerate a failure', panel);
    await node.whileStopped('apid', () => isUnknown('This node has not responded since'));
    await see('The cluster is healthy', panel);
    await node.whileStopped('raftd', () => isUnknown('raftd on this node is restarting or not'));
    await see('The cluster is healthy', panel);
    await node.kill();
    await isUnknown('This node has not responded since');
    await inspect('health-unknown');
    await open('#cluster');
    await page.getByRole('row', {name: /^node 1 .* voter unknown – /}).waitFor();
}, {requestsFail: true});

scenario('an alarm is given as the reason on every screen', async ({node, open, see}) => {
    await node.call('maintenance/alarm', {action: 'ACTIVATE', alarm: 'NOSPACE', memberID: 1});
    await open('#leases');
    await see('The NOSPACE alarm is active');
});

scenario('without a quorum, a session continues and a login shows the reason', async (tools) => {
    const {page, cluster, open, see, press, inspect, logIn} = tools;
    const [leader, ...others] = await cluster.leaderFirst();

    await leader.enableAuthentication();
    await open('', leader);
    await logIn('alice', 'pw');
    await see('The cluster is healthy');
    await Promise.all(others.map((node) => node.kill()));
    await see('No quorum', panelOf(page));

    /* A restarted node has a new key for signing tokens, which it cannot replicate now. */
    await leader.kill();
    await leader.start(leader.options, '/livez');
    await press('Log out');
    await logIn('alice', 'pw');
    await see(/needs a quorum to log you in.*unavailable: no quorum/, page.getByRole('dialog'));
    await inspect('health-login');
}, {size: 3, requestsFail: true});

scenario('the age of the last backup is shown, and an overdue one is marked', async (tools) => {
    const {page, cluster, node, open, see, inspect} = tools;
    const dir = cluster.makeDirectory('backups');

    await open('');
    await see('not scheduled', panelOf(page));
    await node.kill();
    await node.start([...node.options, '--backup-dir', dir, '--backup-interval', '3s']);
    await see(/^\d s ago, [\d.]+ \w*B/, panelOf(page));
    rmSync(dir, {recursive: true, maxRetries: 3});
    writeFileSync(dir, '');
    await see('overdue', panelOf(page));
    await inspect('health-backup');
}, {requestsFail: true});

scenario('a standby is shown as read-only until it is promoted', async (tools) => {
    const {page, node, open, see, inspect} = tools;
    const text = 'This cluster is a read-only standby.';

    await eventually(() => node.ctl('mirror', 'demote'));
    await open('#keys');
    await see(text);
    await inspect('health-standby');
    await node.ctl('mirror', 'promote');
    await page.getByText(text).waitFor({state: 'detached'});
});

scenario('a standby shows its lag and its size', async ({cluster, node, open, see}) => {
    const source = await cluster.prepare();

    await source.start(['--data-dir', cluster.makeDirectory('source'), '--cluster',
        source.peerUrl]);
    await source.ctl('put', '/k', 'v');
    await eventually(() => node.ctl('mirror', '--once', '--from', source.url));
    await open('#keys');
    await see(/Lag: 0 revisions.*This node uses \d.*engine uses \d.* in memory/);
});
