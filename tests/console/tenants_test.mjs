/*
 * Tests the Tenants screen.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const hasRows = (page, expected) => eventually(async () => assert.deepEqual(
    await page.locator('tbody tr').evaluateAll((rows) =>
        rows.map(({cells}) => [...cells].slice(0, 4).map(({textContent}) => textContent.trim()))),
    expected));

async function createTenants(node) {
    const asRoot = (line) => node.ctl('--user=root:rootpw', ...line.split(' '));

    await node.enableAuthentication();
    for (const line of [
        'tenant add app --keys 2 --quota 1MiB', 'tenant add <b>old --prefix /old/ --quota 2MiB',
        'tenant suspend <b>old', 'put /app/a one',
    ]) await asRoot(line);
    return asRoot;
}

scenario('root sees all tenants, with the fullest first', async ({page, node, open, see, inspect, logIn}) => {
    const asRoot = await createTenants(node);
    const old = ['<b>old suspended', '0%', '0 B of 2 MiB', '0 of 200,000'];

    await open('#tenants');
    await logIn('root', 'rootpw');
    await hasRows(page, [['app', '50%', '65 B of 1 MiB', '1 of 2'], old]);
    await asRoot('put /app/b two');
    await hasRows(page, [['app', '100%', '130 B of 1 MiB', '2 of 2'], old]);
    await inspect('tenants');
    await page.getByRole('link', {name: 'app', exact: true}).click();
    await see('/app/b');
}, {requestsFail: true});

scenario('a user sees only its own tenant', async ({page, node, open, logIn}) => {
    await createTenants(node);
    await open('#tenants');
    await logIn('alice', 'pw');
    await hasRows(page, [['app', '50%', '65 B of 1 MiB', '1 of 2']]);
}, {requestsFail: true});
