/*
 * Tests how the console shows the objects of Kubernetes.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

/** Encodes a short field of protobuf. */
const field = (number, ...parts) => String.fromCharCode(number << 3 | 2, parts.join('').length) + parts.join('');

const pod = (image) => `k8s\0${field(1, field(1, 'v1'), field(2, 'Pod'))}${field(2,
    field(1, field(1, 'web'), field(3, 'shop'), field(11, field(1, 'app'), field(2, '<b>web</b>')),
        field(13, field(1, 'ReplicaSet'), field(3, 'web-1'), field(4, 'u1'))),
    field(2, field(2, field(1, 'main'), field(2, image))))}`;

scenario('an object is readable as a value, in its history, in the feed and in a preview', async (tools) => {
    const {page, node, value, open, see, press, inspect} = tools;
    const put = (key, bytes) => node.call('kv/put', {key: btoa(key), value: btoa(bytes)});

    await put('/registry/pods/shop/web', pod('nginx:1'));
    await put('/registry/pods/shop/web', pod('nginx:2'));
    await open('#keys:/registry/pods/shop/web');
    await eventually(async () => assert.equal(await value.inputValue(), [
        'apiVersion: v1', 'kind: Pod', 'metadata:', '  name: web', '  namespace: shop', '  labels:',
        '    app: <b>web</b>', '  ownerReferences:', '    - ReplicaSet/web-1 (uid u1)',
        '2:', '  2:', '    1: main', '    2: nginx:2', ''].join('\n')));
    assert.equal(await value.isEditable(), false);
    await see('2: nginx:1', page.getByRole('deletion'));
    await inspect('object');
    await press('Hex dump');
    await see('6b 38 73 00');

    await open('#changes:/registry/');
    await see('2: nginx:2', page.getByRole('insertion'));
    await press('Undo revision 3');
    await press('Differences of /registry/pods/shop/web', page.getByRole('dialog'));
    await see('2: nginx:1', page.getByRole('dialog').getByRole('insertion'));
    await press('Cancel');

    for (const rest of ['\x01\xff', '\x02\xfe']) await put('/secret', `k8s:enc:aescbc:v1:key1:${rest}`);
    await open('#keys:/secret');
    await see('The change cannot be shown, because the value is encrypted by Kubernetes with aescbc v1, key key1.');
    await put('/broken', pod('nginx').slice(0, -3));
    await open('#keys:/broken');
    await see('6b 38 73 00');
});
