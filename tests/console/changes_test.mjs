/*
 * Tests the feed of changes, and the previews of undo, revert and the deletion of a prefix.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const OPTIONS = {requestsFail: true};
const feedOf = (page) => page.getByRole('region', {name: 'Changes'});
const put = (node, key, value, lease) => node.call('kv/put', {key: btoa(key), value: btoa(value), lease});
const rangeOf = (prefix) => ({key: btoa(prefix), range_end: btoa(`${prefix.slice(0, -1)}0`)});
const contentOf = async (node, prefix) => ((await node.call('kv/range', rangeOf(prefix))).kvs ?? [])
    .map(({key, value = '', lease}) => [atob(key), atob(value), lease]);

async function putMany(node, keys) {
    for (let i = 0; i < keys.length; i += 125) {
        await node.call('kv/txn', {success: keys.slice(i, i + 125)
            .map((key) => ({request_put: {key: btoa(key), value: btoa(`of ${key}`)}}))});
    }
}

/** Returns the kind and the key of the changes on all pages, oldest first. */
async function allChanges({page, see, press}, total) {
    const rows = [];

    await see(`${total} changes since`);
    for (let start = 0; start < total; start += 25) {
        if (start > 0) await press('Next').then(() => see(`${start + 1}–`));
        rows.push(...await feedOf(page).locator('.change').allTextContents());
    }
    return rows.reverse();
}

scenario('the feed has every change once and in order, across a restart', async (tools) => {
    const {page, node, open, see, inspect} = tools;
    const expected = ['created/app/a', 'changed/app/a', 'deleted/app/a'];

    await node.put('/other', 'v');
    await open('#changes:/app/');
    await see('0 changes since revision 1');
    await node.put('/app/a', 'one');
    await node.put('/app/a', 'two');
    await node.send('DELETE', '/app/a');
    await see(/revision 5\s*\d{4}-\d\d-\d\d \d\d:\d\d:\d\d /);
    assert.deepEqual(await page.getByRole('deletion').allTextContents(), ['two', 'one']);
    assert.deepEqual(await page.getByRole('insertion').allTextContents(), ['two', 'one']);
    await inspect('changes');
    for (let i = 0; i < 60; i++) {
        if (i === 20) await node.kill().then(() => see('New changes are not arriving')).then(() => node.start());
        await node.put(`/app/${i}`, 'v');
        expected.push(`created/app/${i}`);
    }
    assert.deepEqual(await allChanges(tools, 63), expected);
    assert.equal(await page.getByText(/not arriving|history is missing/).count(), 0);
}, OPTIONS);

scenario('the feed says that history was missed', async ({page, node, open, see}) => {
    await open('#changes');
    await node.put('/seen', 'v');
    await see('1 change since');
    await page.route('**/v3/watch', (route) => route.abort());
    await node.killWorker('apid');
    await see('New changes are not arriving');
    for (const key of ['/lost', '/lost', '/kept']) await eventually(() => node.put(key, 'v'));
    await node.call('kv/compaction', {revision: 4});
    await page.unrouteAll();
    await see('Changes up to revision 4 were compacted before this page received them');
    await see('2 changes since');
}, OPTIONS);

scenario('a whole deletion comes back, with the preview of metastorectl', async (tools) => {
    const {page, node, open, see, press, confirm, inspect} = tools;

    await putMany(node, Array.from({length: 373}, (_, i) => `/app/${i}`));
    for (const ID of [1, 2]) await node.call('lease/grant', {ID, TTL: 600});
    await put(node, '/app/leased', 'v', 1);
    await put(node, '/app/lost', 'v', 2);
    const before = await contentOf(node, '/app/');

    await open('#changes:/app/');
    await press('Delete this prefix');
    await see('Delete 375 keys with the prefix /app/?');
    await inspect('delete-prefix');
    await confirm('Delete');
    await see('Deleted 375 keys');
    await node.call('lease/revoke', {ID: 2});
    await node.put('/app/7', 'newer');

    await open('#keys');
    await press('Deleted');
    await see('374 deleted keys found. The newest 200 are shown.');
    await see('375 keys below /app/');
    await see(/revision 7 · \d{4}-/);
    await inspect('deletions');
    await press('Bring back the keys of revision 7');
    await see('373 to create, 2 to skip');
    const {stdout} = await node.ctl('--json', 'undo', '7', '/app/', '--skip-changed', '--dry-run');

    assert.partialDeepStrictEqual(JSON.parse(stdout.trim().split('\n').at(-1)), {create: 373, skip: 2});
    await press('Differences of /app/0');
    await see('of /app/0', page.getByRole('insertion'));
    await confirm('Undo');
    await see('Some keys have a newer change');
    await inspect('undo-preview');
    assert.equal((await contentOf(node, '/app/')).length, 1);
    await page.getByLabel('Leave the keys that have a newer change').check();
    await page.getByLabel('Write the keys whose lease has ended').check();
    await see('374 to create, 1 to skip');
    await confirm('Undo');
    await see('Returned 374 keys to revision 6');
    assert.deepEqual(await contentOf(node, '/app/'), before.map(([key, value, lease]) =>
        [key, key === '/app/7' ? 'newer' : value, lease === '2' ? undefined : lease]));
    await open('#events:undo');
    await see('Client 127.0.0.1 began to return 374 keys to revision 6');
}, OPTIONS);

scenario('bringing back leaves the other changes of the revision', async ({node, open, see, press, confirm}) => {
    await putMany(node, ['/app/a', '/app/b', '/app/c']);
    await node.call('kv/txn', {success: [
        ...['/app/a', '/app/c'].map((key) => ({request_delete_range: {key: btoa(key)}})),
        ...['/app/b', '/app/new'].map((key) => ({request_put: {key: btoa(key), value: btoa('live')}}))]});
    await open('#keys');
    await press('Deleted');
    await press('Bring back the keys of revision 3');
    await confirm('Undo');
    await see('Returned 2 keys');
    assert.deepEqual((await contentOf(node, '/app/')).map(([, value]) => value), ['of /app/a', 'live', 'of /app/c', 'live']);
});

scenario('a preview writes nothing over a change that it has not shown', async (tools) => {
    const {page, node, open, see, press, confirm} = tools;
    const cancel = () => press('Cancel', page.getByRole('dialog'));

    await putMany(node, Array.from({length: 200}, (_, i) => `/app/${i}`));
    const before = await contentOf(node, '/app/');

    await node.call('kv/deleterange', {key: btoa('/app/0'), range_end: btoa('/app/9')});
    await node.put('/app/9', 'changed');
    await node.put('/app/new', 'v');
    await open('#changes:/app/');
    await press('Delete this prefix');
    await page.getByRole('dialog').waitFor();
    await node.put('/app/unseen', 'v');
    await confirm('Delete');
    await see('a key was created after this preview');
    await cancel();

    await press('Revert to before revision 4');
    await see('189 to create, 1 to update, 2 to delete');
    await node.put('/app/89', 'late');
    await confirm('Revert');
    await see('A key has changed since the preview. Keys written so far: at least 0.');
    assert.equal((await contentOf(node, '/app/')).length, 14);
    await cancel();
    await press('Revert to before revision 4');
    await confirm('Revert');
    await see('Returned 192 keys');
    assert.deepEqual(await contentOf(node, '/app/'), before);
}, OPTIONS);

scenario('a button of the feed stays with its revision while newer ones arrive', async (tools) => {
    const {page, node, open, see} = tools;

    await node.put('/a', 'v');
    await open('#changes');
    await page.getByRole('button', {name: 'Undo revision 2'}).focus();
    await node.put('/b', 'v');
    await see('2 changes since');
    await page.keyboard.press('Enter');
    await page.getByRole('dialog', {name: 'Undo revision 2?'}).waitFor();
}, OPTIONS);

scenario('the feed and the keys follow a node whose history was replaced', async (tools) => {
    const {page, cluster, node, open, see} = tools;

    for (let i = 0; i < 5; i++) await node.put('/old', 'v');
    await open('#changes');
    await see('5 changes since');
    await node.kill();
    await node.start([...node.options, '--data-dir', cluster.makeDirectory('empty')]);
    await see('The feed has started again');
    await node.put('/fresh', 'v');
    await see('/fresh');
    assert.equal(await page.getByText('/old').count(), 0);
}, OPTIONS);

scenario('Cancel stops an undo, and a limited user takes back no change in part', async (tools) => {
    const {page, node, open, see, press, confirm, logIn} = tools;
    const held = Promise.withResolvers();

    await putMany(node, ['/other/a', ...Array.from({length: 300}, (_, i) => `/app/${i}`)]);
    await node.call('kv/deleterange', {key: btoa('/'), range_end: btoa('0')});
    await node.enableAuthentication();
    await open('#changes');
    await logIn('alice', 'pw');
    await press('Undo revision 5');
    await see('You may not read all keys. Enter a longer prefix.');
    await open('#changes:/app/');
    await press('Undo revision 5');
    await see('300 to create');
    await page.route('**/admin/hold', (route) => held.promise.then(() => route.continue()));
    await confirm('Undo');
    await confirm('Cancel');
    await page.getByRole('dialog').waitFor({state: 'detached'});
    held.resolve();
    await see('Stopped after 0 keys');
    assert.equal((await node.ctl('--user=root:rootpw', '-oraw', 'list')).stdout, '');
}, OPTIONS);
