/*
 * Tests that no write of the Keys screen makes a key with a lease permanent.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';

const OPTIONS = {requestsFail: true};
const key = btoa('/lock');

/** Grants the leases 1 and 2, and opens /lock, which has the lease 1. */
async function prepare(tools) {
    const {node, open, see} = tools;
    const put = (value, lease) => node.call('kv/put', {key, value: btoa(value), lease});

    for (const ID of [1, 2]) await node.call('lease/grant', {ID, TTL: 600});
    await put('first', 1);
    await open('#keys:/lock');
    await see('version 1');
    return {
        ...tools,
        put,
        revoke: (ID) => node.call('lease/revoke', {ID}),
        /** Waits for a message, and then checks the value and the lease of the key. */
        async ends(message, ...expected) {
            await see(message);
            const {kvs = []} = await node.call('kv/range', {key});

            assert.deepEqual(kvs.flatMap(({value, lease}) => [atob(value), lease]), expected);
        },
    };
}

scenario('the undo of a deletion keeps the lease, or writes nothing', async (tools) => {
    const {press, confirm, revoke, ends} = await prepare(tools);

    await press('Delete');
    await confirm('Delete');
    await press('Undo');
    await ends('Reverted', 'first', '1');
    await press('Delete');
    await confirm('Delete');
    await ends('Deleted /lock');
    await revoke(1);
    await press('Undo');
    await ends('the lease 0000000000000001 has ended');
}, OPTIONS);

scenario('an overwrite keeps the lease, or writes nothing', async (tools) => {
    const {page, node, value, see, press, put, revoke, ends} = await prepare(tools);

    await value.fill('mine');
    await node.send('DELETE', '/lock');
    await press('Overwrite with mine');
    await ends('Saved /lock', 'mine', '1');
    await press('Dismiss');

    await value.fill('again');
    await put('theirs', 2);
    await press('Overwrite with mine');
    await ends('Saved /lock', 'again', '2');

    await value.fill('late');
    await revoke(2);
    await press('Overwrite with mine');
    await ends('the lease 0000000000000002 has ended');
    assert.equal(await value.inputValue(), 'late');
    await press('Discard mine');

    /* The page never sees the version that has the lease. */
    await put('permanent');
    await see('permanent', page.getByRole('insertion'));
    await page.getByLabel('Watch').uncheck();
    await value.fill('unaware');
    await put('leased', 1);
    await revoke(1);
    await press('Save');
    await press('Overwrite with mine');
    await ends('the lease 0000000000000001 has ended');
}, OPTIONS);

scenario('a restore keeps the lease, or writes nothing', async (tools) => {
    const {page, see, press, confirm, inspect, put, revoke, ends} = await prepare(tools);

    await put('permanent');
    await press('Undo revision 3');
    await see('will be deleted when the lease 0000000000000001 ends');
    await confirm('Restore');
    await ends('Restored', 'first', '1');
    await press('Undo');
    await ends('Reverted', 'permanent', undefined);

    await put('second', 2);
    await press('Undo revision 6');
    await confirm('Restore');
    await ends('Restored', 'permanent', '2');

    await revoke(2);
    await press('Undo revision 8');
    await confirm('Restore');
    await ends('the lease 0000000000000002 has ended');
    await inspect('restore-lease-ended');
    await press('Cancel', page.getByRole('dialog'));
}, OPTIONS);
