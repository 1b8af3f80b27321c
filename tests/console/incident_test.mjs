/*
 * Tests that the console does not mislead during an incident.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const OPTIONS = {requestsFail: true};
const cellsOf = (page, name) => page.getByRole('row', {name}).getByRole('cell').allTextContents();

scenario('only root learns who has asked for a change', async (tools) => {
    const {page, cluster, node, open, see, press, inspect, logIn} = tools;

    await node.enableAuthentication();
    const [, follower] = await cluster.leaderFirst();

    await node.ctl('--user=root:rootpw', 'leader', 'transfer', `${follower.id}`);
    await open('#events');
    await logIn('alice', 'pw');
    await see('was elected');
    assert.doesNotMatch(await page.getByRole('main').textContent(), /root@|asked/);
    await open('#cluster');
    await see('Changing the members requires the root role');
    assert.equal(await page.getByRole('main').getByRole('button').count(), 0);
    await open('#leases');
    await see('You may see no lease');
    await press('Log out');
    await logIn('root', 'rootpw');
    await open('#events:request');
    await see(`Client root@127.0.0.1 asked to transfer leadership to member ${follower.id}`);
    await inspect('events-request');
}, {size: 2, ...OPTIONS});

scenario('an outage shows no figures, and its rejections are no writes', async (tools) => {
    const {page, cluster, node, open, see, inspect} = tools;
    const sum = async (field) => ((await node.call('admin/timeline')).samples ?? [])
        .reduce((total, sample) => total + (sample[field] ?? 0), 0);

    await open('');
    await see('on 2 of 2 members');
    await cluster.nodes[1].kill();
    await see('The cluster is unavailable');
    await see('the cluster is unavailable', page.getByRole('definition'));
    assert.deepEqual((await page.locator('.figure').allTextContents()).slice(0, 3), ['–', '–', '–']);
    for (let i = 0; i < 5; i++) await assert.rejects(node.put('/a', 'v'));
    await eventually(async () => assert.ok(await sum('failed') >= 5));
    assert.deepEqual([await sum('writes'), await sum('write_p99_us')], [0, 0]);
    await inspect('overview-outage');
}, {size: 2, ...OPTIONS});

scenario('quick elections are all listed, and a former member keeps its name', async (tools) => {
    const {page, cluster, open, see} = tools;

    const [first, second, third] = cluster.nodes;

    await third.kill();
    await third.start([...third.options, '--name', 'db3']);
    await open('');
    await see('on 3 of 3 members');
    const elections = page.getByRole('listitem').getByText(/ elected/);
    const before = await elections.count();

    for (let i = 0; i < 4; i++) {
        const [leader] = await cluster.leaderFirst();

        await first.ctl('leader', 'transfer', `${leader === first ? second.id : first.id}`);
    }
    await eventually(async () => assert.equal(await elections.count(), before + 4));
    await first.ctl('member', 'remove', 'db3');
    await page.getByRole('button', {name: 'former node db3'}).waitFor();
}, {size: 3, ...OPTIONS});

scenario('usage is exact for few keys, and marked as an estimate for many', async (tools) => {
    const {page, node, open, see, press, inspect} = tools;
    const get = (key, authorization) => fetch(node.url + key, {headers: {authorization}}).then((r) => r.text());
    const [root, alice] = ['root:rootpw', 'alice:pw'].map((login) => `Basic ${btoa(login)}`);

    await node.enableAuthentication();
    for (let i = 0; i < 20; i++) await get('/app/rare', alice);
    for (let i = 0; i < 3000; i++) await get(`/hot/${i % 10}`, root);
    await open('#usage');
    await tools.logIn('root', 'rootpw');
    await press('Requests');
    await see('/hot/9');
    for (let i = 0; i < 10; i++) assert.equal((await cellsOf(page, `/hot/${i}`))[2], '300');
    for (let i = 0; i < 2000; i++) await get(`/cold/${i}`, root);
    await see('~ marks an estimate');
    assert.match((await cellsOf(page, '/hot/0'))[2], /^~\d+$/);
    assert.equal((await cellsOf(page, 'alice@127.0.0.1'))[2], '20');
    await inspect('usage-estimates');
}, OPTIONS);

scenario('a lost response and an expiry are not blamed on another client', async (tools) => {
    const {page, node, value, open, see, press} = tools;

    await node.call('lease/grant', {ID: 1, TTL: 600});
    await node.call('kv/put', {key: btoa('/a'), value: btoa('first'), lease: 1});
    await open('#keys:/a');
    await value.fill('mine');
    await page.evaluate(() => {
        const {fetch} = window;

        window.fetch = async (url, options) => {
            const response = await fetch(url, options);

            if (options.body?.includes('request_put')) throw new TypeError('Failed to fetch');
            return response;
        };
    });
    await press('Save');
    await see('Saved /a. Only the response was lost.');
    await value.fill('later');
    await node.call('lease/revoke', {ID: 1});
    await see('This key was deleted while you were editing, and its lease has ended.');
    assert.equal(await page.getByText('Another client').count(), 0);
}, OPTIONS);

scenario('the lease filter follows a lock, and tells its holder from its waiters', async (tools) => {
    const {page, node, open, see, inspect} = tools;
    const row = (id) => page.getByRole('row', {name: new RegExp(`^0+${id}`)});
    const queue = async (ID) => {
        await node.call('lease/grant', {ID, TTL: 600});
        await node.call('kv/put', {key: btoa(`/locks/db/${ID.toString(16)}`), lease: ID});
    };

    await open('#leases');
    await page.getByLabel('Filter by lease ID or key').fill('locks/db');
    await see('Found 0 of 0 leases');
    await queue(0xb1);
    await queue(0xa2);
    await see('holds the lock', row('b1'));
    await see('waiting', row('a2'));
    await inspect('leases-lock');
    await node.call('lease/revoke', {ID: 0xb1});
    await see('holds the lock', row('a2'));
});
