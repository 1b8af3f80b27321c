/*
 * Tests the hex dump of binary values, and their diffs.
 */
import assert from 'node:assert/strict';
import {randomBytes} from 'node:crypto';

import {scenario} from './fixture.mjs';

const dumpOf = (page) => page.getByRole('group', {name: 'Hex dump'}).locator('> div');

/** Encodes a length-delimited protobuf field of less than 16 KiB. */
function field(number, ...parts) {
    const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
    const length = body.length < 128 ? [body.length] : [body.length & 127 | 128, body.length >> 7];

    return Buffer.concat([Buffer.from([number << 3 | 2, ...length]), body]);
}

/** Returns a Pod as protobuf, without the prefix by which the node would know how to decode it. */
const pod = (app) => Buffer.concat([Buffer.from('k9s\0'), field(1, field(1, 'v1'), field(2, 'Pod')),
    field(2,
        field(1, field(1, 'web-0'), field(3, 'default'),
            field(5, '8c1f6a52-3b0e-4c55-9d1a-6f2e7b9c0d43'),
            field(11, field(1, 'app'), field(2, app))),
        field(2, field(2, field(1, 'web'), field(2, 'registry.example/web:1.27')),
            field(3, 'Always'), field(6, 'ClusterFirst'), field(10, '<b>worker-1</b>')))]);

scenario('a protobuf value is shown as a hex dump, and its diff marks bytes', async (tools) => {
    const {page, node, value, open, see, press, confirm, inspect} = tools;
    const key = '/registry/pods/default/web-0';
    const marked = (role) => page.getByRole(role).locator('mark').allTextContents();

    await node.put(key, pod('web'));
    await node.put(key, pod('web-canary'));
    await open(`#keys:${key}`);
    assert.equal(await dumpOf(page).first().textContent(),
        '00000000  6b 39 73 00 0a 09 0a 02  76 31 12 03 50 6f 64 12  |k9s.....v1..Pod.|');
    assert.equal(await dumpOf(page).last().textContent(),
        '000000a0  65 72 2d 31 3c 2f 62 3e                           |er-1</b>|');
    assert.ok(await value.isHidden());

    /* The insertion shifts all later bytes, but only it and the length fields have changed. */
    await page.getByRole('insertion').first().waitFor();
    assert.match((await marked('insertion')).filter(({length}) => length === 1).join(''),
        /-canary$/);
    assert.ok((await marked('deletion')).length < 30);
    await inspect('hex');

    await press('Undo revision 3');
    await inspect('hex-restore');
    await confirm('Restore');
    await see('Restored');
    await node.has(key, pod('web'));
});

scenario('editing one byte keeps all 256 byte values', async (tools) => {
    const {page, node, value, open, see, press} = tools;
    const bytes = Buffer.from(Array.from({length: 256}, (_, i) => i));

    await node.put('/all', bytes);
    await open('#keys:/all');
    await press('Edit hex');
    await value.fill((await value.inputValue()).replace('41', '7a'));
    await press('Hex dump');
    await see('|@zBCDEFGHIJKLMNO|', dumpOf(page));
    await press('Save');
    await node.has('/all', bytes.fill(0x7a, 0x41, 0x42));
});

scenario('a large value is paged, and its truncated text cannot be edited', async (tools) => {
    const {page, node, value, open, see, press, inspect, report} = tools;
    const bytes = randomBytes(1 << 20);

    await node.put('/large', bytes);
    await node.put('/large', Buffer.concat(
        [bytes.subarray(0, 16), Buffer.from('one'), bytes.subarray(16, 0xabcd0),
            Buffer.from('.............two'), bytes.subarray(0xabcd0)]));
    const startMs = Date.now();

    await open('#keys:/large');
    await see(/^000abcd0/, page.getByRole('insertion'));
    report(`dump and diff of 1 MiB: ${Date.now() - startMs} ms`);
    assert.ok(await page.getByRole('insertion').count() < 6);
    assert.equal(await dumpOf(page).count(), 256);
    await page.getByLabel('Go to offset').fill('0xabce0');
    await see(/^000abce0 .*\|two/, dumpOf(page));
    await inspect('hex-large');
    await press('Last');
    await see('1,048,577–1,048,595 of 1,048,595 bytes');
    assert.equal(await dumpOf(page).count(), 2);
    await press('Edit hex');
    assert.ok(!await value.isEditable());
});
