/*
 * Tests the Leases screen.
 */
import assert from 'node:assert/strict';
import {Agent, request} from 'node:http';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const row = (page, name) => page.getByRole('row', {name: new RegExp(`^${name}`)});

/** Grants a lease and attaches keys to it. */
async function grant(node, ID, TTL, keys = []) {
    await node.call('lease/grant', {ID, TTL});
    for (let i = 0; i < keys.length; i += 125) {
        await node.call('kv/txn', {success: keys.slice(i, i + 125)
            .map((key) => ({request_put: {key: btoa(key), value: btoa('x'), lease: ID}}))});
    }
}

scenario('leases are listed, filtered and revoked, with IDs of 64 bits', async (tools) => {
    const {page, node, open, see, press, confirm, inspect} = tools;
    const filter = page.getByLabel('Filter by lease ID or key');
    const listed = (names) => eventually(async () =>
        assert.deepEqual(await page.locator('td:first-child').allTextContents(), names));

    await open('#leases');
    await see('There are no leases');
    await grant(node, '9223372036854775807', 3600, ['/services/web/10.0.0.7', '/<b>\xff</b>']);
    await grant(node, '9223372036854775806', 600, [...'abcde'].map((name) => `/locks/${name}`));
    await grant(node, '-2', 90000);
    await listed(['-000000000000002', '7ffffffffffffffe', '7fffffffffffffff']);
    await row(page, '7fffffffffffffff 1 h 0 min 59 min \\d+ s /<b>\\\\xff</b>').waitFor();
    await see('all 5 keys', row(page, '7ffffffffffffffe'));
    await inspect('leases');
    await press('By expiry');
    await listed(['7ffffffffffffffe', '7fffffffffffffff', '-000000000000002']);
    for (const [text, name] of [['FFFE', '7ffffffffffffffe'], ['web/10', '7fffffffffffffff'],
        ['9223372036854775806', '7ffffffffffffffe'], ['fffffffffffffffe', '-000000000000002']]) {
        await filter.fill(text);
        await listed([name]);
    }
    await filter.fill('');

    await page.getByRole('link', {name: '\\xff'}).click();
    await see('version 1');
    await page.getByRole('link', {name: '7fffffffffffffff'}).click();
    await see('its ID is 9223372036854775807');
    await see('2 keys found');
    await inspect('lease');
    await page.getByRole('link', {name: 'All leases'}).click();

    await press('Revoke: lease 7ffffffffffffffe');
    await see('5 keys will be deleted');
    await inspect('leases-revoke');
    await confirm('Cancel');
    await node.has('/locks/a', 'x');
    await press('Revoke: lease 7ffffffffffffffe');
    await confirm('Revoke');
    await listed(['7fffffffffffffff', '-000000000000002']);
    await assert.rejects(node.send('GET', '/locks/a'), /404/);
    await node.has('/services/web/10.0.0.7', 'x');
    await open('#leases:-000000000000002');
    await press('Revoke');
    await confirm('Revoke');
    await listed(['7fffffffffffffff']);
});

scenario('a renewal and an expiry are shown', async ({page, node, open, see}) => {
    const left = async () => Number((await row(page, '0+1 ').getByRole('cell').nth(2).textContent())
        .match(/^(\d+) s$/)[1]);

    await grant(node, '1', 50);
    await grant(node, '2', 6);
    await open('#leases:2');
    await see('This lease does not exist');
    await open('#leases');
    await eventually(async () => assert.ok(await left() < 45));
    await node.call('lease/keepalive', {ID: '1'});
    await eventually(async () => assert.ok(await left() >= 45));
});

scenario('a user sees the TTL, but not the keys, of a lease of another user', async (tools) => {
    const {page, node, open, see, press, confirm, inspect, logIn} = tools;

    await grant(node, '1', 600, ['/app/a']);
    await grant(node, '2', 600, ['/app/b', '/vault/secret']);
    await node.enableAuthentication();
    await open('#leases');
    await logIn('alice', 'pw');
    await see('/app/a', row(page, '0+1 '));
    await row(page, '0+2 10 min 0 s 9 min \\d+ s not permitted').waitFor();
    await inspect('leases-limited');
    await press('Revoke: lease 0000000000000002');
    await confirm('Revoke');
    await see('The user alice may not write all keys of this lease');
    await confirm('Cancel');
    await open('#leases:2');
    await see('The user alice may not read all keys of this lease');
    assert.equal(await page.getByText('vault').count(), 0);
}, {requestsFail: true});

scenario('without a quorum, remaining TTLs are not guessed', async (tools) => {
    const {page, cluster, open, see} = tools;
    const [leader, ...others] = await cluster.leaderFirst();

    await grant(leader, '1', 600);
    await open('#leases', leader);
    await row(page, '0+1 10 min 0 s 9 min').waitFor();
    await Promise.all(others.map((node) => node.kill()));
    await see('The leases cannot be loaded');
    await row(page, '0+1 10 min 0 s –').waitFor();
    await others[0].start();
    await row(page, '0+1 10 min 0 s \\d+ min').waitFor();
}, {size: 3, requestsFail: true});

scenario('100,000 leases, and a lease with 100,000 keys, are shown in pages', async (tools) => {
    const {page, node, open, see, press, inspect, report} = tools;
    const agent = new Agent({keepAlive: true});
    const timed = async (what, act, text) => {
        const startMs = Date.now();

        await act();
        await see(text);
        report(`${what}: ${Date.now() - startMs} ms`);
    };
    const post = (ID) => new Promise((resolve, reject) =>
        request(`${node.url}/v3/lease/grant`, {method: 'POST', agent},
            (response) => resolve(response.resume().statusCode))
            .on('error', reject).end(JSON.stringify({ID, TTL: 3600})));
    let next = 2;
    let calls = 0;

    await grant(node, '1', 3600, Array.from({length: 100000}, (_, i) => `/many/${100000 + i}`));
    await Promise.all(Array.from({length: 128}, async () => {
        while (next <= 100000) assert.equal(await post(next++), 200);
    }));
    agent.destroy();
    page.on('request', (sent) => calls += sent.url().endsWith('/timetolive'));
    await timed('the list', () => open('#leases'), 'all 100,000 keys');
    await see('1–25 of 100,000 leases');
    assert.ok(calls < 100);
    await timed('the last page', () => press('Last'), '00000000000186a0');
    await inspect('leases-many');
    await timed('the filter', () => page.getByLabel('Filter by').fill('many/199999'),
        /^Found 1 of 100,000 leases.$/);
    await timed('the keys', () => page.getByRole('link', {name: 'all 100,000 keys'}).click(),
        '1–100 of 100,000 keys');
    await timed('their filter', () => page.getByLabel('Filter the keys').fill('199999'),
        '1 key found');
});
