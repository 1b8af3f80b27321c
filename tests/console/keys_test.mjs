/*
 * Tests the Keys screen: finding, editing and restoring keys.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {underLoad} from './load.mjs';

const settings = (pool, host = 'db-1.internal') =>
    `{"host":"${host}","port":5432,"pool":${pool},"id":12345678901234567890,"tags":[]}`;

async function populate(node) {
    const names = ['config/db/replica', 'config/features', 'config/log-level', 'locks/migration',
        'services/api/10.0.0.11', 'services/api/10.0.0.12', 'services/billing/10.0.1.7'];

    for (const name of names) await node.put(`/${name}`, 'on');
    await node.put('/config/db/primary', settings(10));
    await node.put('/config/db/primary', settings(20, 'db-2.internal'));
}

scenario('a key is found, edited as JSON and saved by keyboard alone', async (tools) => {
    const {page, node, value, item, open, see, inspect} = tools;
    const type = async (...keys) => {
        for (const key of keys) await page.keyboard.press(key);
    };
    const tabTo = async (target) => {
        for (let i = 0; !await target.evaluate((element) => element.matches(':focus')); i++) {
            assert.ok(i < 20, 'the element cannot be reached with the Tab key');
            await type('Tab');
        }
    };

    await populate(node);
    await open('#keys');
    await tabTo(page.getByRole('tree'));
    await type('ArrowRight');
    await item('db/ 2').waitFor();
    await type('ArrowDown', 'ArrowRight');
    await item('primary').waitFor();
    await inspect('keys');
    await type('ArrowDown', 'Enter');
    await see('"pool": 20', page.getByRole('insertion'));
    await see('"pool": 10', page.getByRole('deletion'));
    await inspect('key');
    await tabTo(value);
    await type('Control+Home', 'ArrowDown', 'ArrowDown', 'ArrowDown', 'End', 'ArrowLeft', '0');
    await type('Control+Enter');
    await node.has('/config/db/primary', settings(200, 'db-2.internal'));
});

scenario('the filter finds nested keys, and changes are marked', async (tools) => {
    const {page, node, item, open, see} = tools;

    await populate(node);
    await open('#keys');
    await page.getByLabel('Filter').fill('API/10');
    await see('2 keys found');
    await node.put('/services/api/10.0.0.11', 'off');
    await node.put('/services/api/10.0.0.13', 'on');
    await node.send('DELETE', '/services/api/10.0.0.12');
    await item('10.0.0.11 changed').waitFor();
    await item('10.0.0.13 new').waitFor();
    await item('10.0.0.12').waitFor({state: 'detached'});
    await node.killWorker('apid');
    await see('retrying');
    await node.put('/services/api/10.0.0.14', 'on');
    await item('10.0.0.14').waitFor();
}, {requestsFail: true});

scenario('a concurrent change is shown and not overwritten', async (tools) => {
    const {page, node, value, open, see, press, inspect} = tools;

    await node.put('/a', 'first');
    await open('#keys:/a');
    await value.fill('mine');
    await node.put('/a', 'theirs');
    await see('Another client changed this key');
    await inspect('conflict');

    /* With the watch off, only the server's compare-and-set prevents the overwrite. */
    await page.getByLabel('Watch').uncheck();
    await node.put('/a', 'unseen');
    await press('Overwrite with mine');
    await see('unseen', page.getByRole('alert'));
    await node.has('/a', 'unseen');
    await open('#overview');
    await open('#keys:/a');
    await press('Overwrite with mine');
    await node.has('/a', 'mine');
    await press('Undo');
    await node.has('/a', 'unseen');
});

scenario('a deleted key and an older value can be restored', async (tools) => {
    const {node, item, open, see, press, confirm, inspect} = tools;

    for (let revision = 2; revision <= 12; revision++) await node.put('/a', `of ${revision}`);
    await open('#keys:/a');
    await press('Delete');
    await confirm('Delete');
    await see('This key does not exist');
    await open('#keys');
    await press('Deleted');
    await see('1 deleted key found');
    await item('/a').click();
    await see('revision 13');
    await see(/deleted\s*\d{4}-\d\d-\d\d \d\d:\d\d:\d\d /);
    await inspect('deleted');
    await press('Undo revision 13');
    await confirm('Restore');
    await node.has('/a', 'of 12');
    await see('0 deleted keys found');
    await press('Show older');
    await press('Restore revision 2');
    await confirm('Restore');
    await node.has('/a', 'of 2');
});

scenario('a constantly changing key can be viewed', ({page, node, item, open, see, press}) =>
    underLoad(node, 1500, async () => {
        await open('#keys:/load/0');
        await item(/^11 changed/).click();
        await see('/load/11', page.getByRole('heading'));
        await press('Show older');
        await page.getByRole('listitem').nth(15).waitFor();
    }));

scenario('history ends where it was compacted', async ({node, item, open, see, press}) => {
    for (const key of ['/a', '/a', '/early', '/late']) await node.put(key, 'x');
    for (const key of ['/early', '/late']) await node.send('DELETE', key);
    await node.send('POST', '/v3/kv/compaction', '{"revision": 6}');
    await open('#keys:/a');
    await see('Older versions have been compacted');
    await see('time unknown');
    await press('Deleted');
    await see('1 deleted key found');
    await item('/late').waitFor();
}, {requestsFail: true});

scenario('a TTL survives a save, counts down, and expires the key', async (tools) => {
    const {page, node, value, open, see, press, confirm} = tools;

    await node.put('/taken', 'x');
    await open('#keys');
    await press('New key');
    await page.getByLabel('Name').fill('/taken');
    await page.getByLabel('Time to live').fill('8');
    await confirm('Create');
    await see('already exists');
    await page.getByLabel('Name').fill('/lock');
    await confirm('Create');
    await value.fill('held');
    await press('Save');
    await node.has('/lock', 'held');
    await see(/expires in [3-8] s/);
    await see(/expires in [0-2] s/);
    await see('This key does not exist');
});
