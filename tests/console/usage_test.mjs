/*
 * Tests the Usage screen, and the archive's lag in the health panel.
 */
import assert from 'node:assert/strict';
import {mkdirSync, renameSync} from 'node:fs';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const list = (page, name) => page.locator('section', {has: page.getByRole('heading', {name})});
const follow = (page, name) => page.getByRole('link', {name, exact: true}).click();
const prefixOf = (page) => page.getByRole('textbox', {name: 'Prefix'});
const put = (node, key, value) => node.call('kv/put', {key: btoa(key), value: btoa(value)});

const rowsOf = (page, name) => list(page, name).locator('tbody tr').evaluateAll((rows) =>
    rows.map(({cells}) => [...cells].map(({textContent}) => textContent)));
const hasNames = (page, name, expected) => eventually(async () =>
    assert.deepEqual((await rowsOf(page, name)).map(([first]) => first), expected));

scenario('the space is shown by prefix, down to a key', async (tools) => {
    const {page, node, open, see, press, inspect, value} = tools;

    await open('');
    await follow(page, 'Usage');
    await see('There are no keys with this prefix');
    await inspect('usage-empty');
    for (const [key, kib] of [
        ['/registry/pods/web', 20], ['/registry/pods/web', 30], ['/registry/pods/db', 10],
        ['/registry/secrets/tls', 15], ['/config/flags', 24], ['/locks/leader', 1],
    ]) await put(node, key, 'v'.repeat(kib * 1024 - key.length));
    await press('Show');
    await eventually(async () => assert.deepEqual(await rowsOf(page, 'Largest prefixes'), [
        ['/registry/', '75%', '3', '55 KiB', '20 KiB'],
        ['/config/', '24%', '1', '24 KiB', '0 B'],
        ['/locks/', '1%', '1', '1 KiB', '0 B'],
    ]));
    assert.deepEqual(await list(page, 'Largest prefixes').locator('rect').evaluateAll((bars) =>
        bars.map(({width}) => width.baseVal.value)), [55, 20, 24, 0, 1, 0]);
    assert.equal(await page.getByText('history', {exact: true}).count(), 2, 'one legend per list');
    await inspect('usage-space');

    await follow(page, '/registry/');
    await follow(page, '/registry/pods/');
    await hasNames(page, 'Largest keys', ['/registry/pods/web', '/registry/pods/db']);
    await follow(page, '/registry/pods/db');
    await eventually(async () => assert.match(await value.inputValue(), /^v{10223}$/));
    await page.goBack();
    await press('Up');
    await hasNames(page, 'Largest prefixes', ['/registry/pods/', '/registry/secrets/']);
    await press('Up');
    await hasNames(page, 'Largest prefixes', ['/registry/', '/config/', '/locks/']);
    assert.equal(await prefixOf(page).inputValue(), '');
});

scenario('the load is sorted by the chosen measure, and stays current', async (tools) => {
    const {page, node, open, see, press, inspect} = tools;
    const isFirst = (name) => eventually(async () =>
        assert.equal((await rowsOf(page, 'Busiest prefixes'))[0][0], name));

    await open('#usage');
    await press('Watches');
    await see('No key with this prefix had such activity');
    const {header} = await put(node, '/watched/key', 'v');
    const watch = await fetch(`${node.url}/v3/watch`, {method: 'POST', body: JSON.stringify(
        {create_request: {key: btoa('/watched/key'), start_revision: header.revision}})});

    await put(node, '/large/key', 'v'.repeat(200000));
    for (let i = 0; i < 20; i++) await put(node, '/hot/key', 'v');
    await hasNames(page, 'Busiest prefixes', ['/watched/']);
    await watch.body.cancel();
    await press('Traffic');
    await isFirst('/large/');
    await press('Requests');
    await isFirst('/hot/');
    await hasNames(page, 'Busiest clients', ['127.0.0.1']);
    await follow(page, '/hot/');
    await hasNames(page, 'Busiest keys', ['/hot/key']);
    await press('Up');
    await isFirst('/hot/');
    await inspect('usage-load');

    await node.kill();
    await see('The usage cannot be loaded');
    await node.start();
    await put(node, '/again/key', 'v');
    await isFirst('/again/');
    assert.equal(await page.getByText('The usage cannot be loaded').count(), 0);
}, {requestsFail: true});

scenario('binary and hostile names are shown as text, and can be opened', async (tools) => {
    const {page, node, open, press, inspect} = tools;
    const names = [
        ['\xff\0\n/', '\\xff\\x00\\x0a/'], ['/\xe2\x80\xaecba/', '/\\xe2\\x80\\xaecba/'],
        ['/\\x41/', '/\\x5cx41/'], ['/caf\xc3\xa9/', '/café/'], ['/<img src=x onerror=alert(1)>/'],
        ['/%41#?:"&/'], [`/${'long'.repeat(60)}/`],
    ];

    for (const [prefix] of names) await put(node, `${prefix}k`, 'v');
    await open('#usage');
    for (const [prefix, shown = prefix] of names) {
        await follow(page, shown);
        await hasNames(page, 'Largest keys', [`${shown}k`]);
        assert.equal(await prefixOf(page).inputValue(), shown);
        await press('Up');
    }
    await list(page, 'Largest prefixes').waitFor();
    await inspect('usage-names');
    await prefixOf(page).fill('\\xff');
    await prefixOf(page).press('Enter');
    await hasNames(page, 'Largest keys', ['\\xff\\x00\\x0a/k']);
});

scenario('a user sees only the usage of keys that they may read', async (tools) => {
    const {page, node, open, see, press, inspect, logIn} = tools;

    await node.enableAuthentication();
    for (const key of ['/app/k', '/secret/k']) await node.ctl('--user=root:rootpw', 'put', key, 'v');
    await open('#usage');
    await logIn('alice', 'pw');
    await see('The user alice may not read all keys with this prefix');
    await press('Requests');
    await hasNames(page, 'Busiest prefixes', ['/app/']);
    assert.doesNotMatch(await page.getByRole('main').textContent(), /secret|root|denied/);
    await press('Space');
    await see('Permission denied');
    await inspect('usage-denied');
    await prefixOf(page).fill('/app/');
    await press('Show');
    await hasNames(page, 'Largest keys', ['/app/k']);
}, {requestsFail: true});

scenario('the lag of the archive is shown, and a long one is marked', async (tools) => {
    const {page, cluster, node, open, see, inspect} = tools;
    const panel = page.getByRole('region', {name: 'Cluster health'});
    const dir = `${cluster.makeDirectory('backups')}/mounted`;

    await open('');
    await see('not scheduled', panel);
    assert.doesNotMatch(await panel.textContent(), /Archive/);
    await node.kill();
    mkdirSync(dir);
    await node.start([...node.options, '--backup-dir', dir, '--backup-archive-interval', '1s']);
    await see(/s ago/, panel);
    await see(/^Restorable since\d{4}-\d\d-\d\d /, panel);
    renameSync(dir, `${dir}.away`);
    await node.put('/k', 'v');
    await see(/^([5-9]|\d\d) s behind/, panel);
    assert.doesNotMatch(await panel.textContent(), /overdue/);
    renameSync(`${dir}.away`, dir);
    await see(/^[0-2] s behind/, panel);

    /* Change the metric, instead of waiting for more than a minute. */
    await page.route('**/metrics*', async (route) => route.fulfill({
        body: `${await node.send('GET', '/metrics')}`.replace(/^(\w+_archive_lag_seconds) .*/m, '$1 62'),
    }));
    await see('1 min 2 s behind overdue', panel);
    await inspect('usage-archive');
    await page.unrouteAll({behavior: 'wait'});
}, {requestsFail: true});
