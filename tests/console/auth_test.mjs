/*
 * Tests the login, browsing with limited permissions, and the Users screen.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';

const dialogOf = (page, name) => page.getByRole('dialog', {name});

/** Enables authentication. The user alice may change /app/ and read /shared/motd. */
async function enable(node) {
    const asRoot = (line) => node.ctl('--user=root:rootpw', ...line.split(' '));

    await node.enableAuthentication();
    for (const line of [
        'put /app/a one', 'put /app/gone x', 'del /app/gone', 'put /shared/motd hello',
        'put /shared/secret x', 'put /vault/key x', 'put /vault/gone x', 'del /vault/gone',
        'role grant-permission app read /shared/motd',
    ]) await asRoot(line);
    return asRoot;
}

scenario('a user browses and watches only the permitted keys', async (tools) => {
    const {page, node, value, item, open, see, press, inspect, logIn} = tools;
    const asRoot = await enable(node);

    await open('#keys:/shared/motd');
    await logIn('alice', 'wrong');
    await see('The user name or the password is wrong');
    await page.keyboard.press('Escape');
    await inspect('login');
    await logIn('alice', 'pw');
    await see('Only the keys that you may read are shown');
    await item('motd').waitFor();
    assert.deepEqual(await page.getByRole('treeitem').locator('.label').allTextContents(),
        ['/app/', '/shared/', 'motd']);
    await value.fill('changed');
    await press('Save');
    await see('Permission denied. The user alice needs read and write permission');
    await press('Discard');

    await open('#keys:/vault/key');
    await see('The user alice may not read this data');
    await page.reload();
    await item('/app/').click();
    await asRoot('put /app/live x');
    await item('live').waitFor();
    await inspect('keys-limited');
    await press('Deleted');
    await see('1 deleted key found');
    await press('Current');
    await asRoot('role revoke-permission app /app/ --prefix');
    await item('/app/').waitFor({state: 'detached'});

    await asRoot('put /vault/leased x --ttl 600');
    await asRoot('put /shared/motd hello --ttl 600');
    await open('#leases');
    await page.getByRole('row', {name: /motd/}).waitFor();
    assert.equal(await page.locator('td:first-child').count(), 1);

    await open('#users');
    await see('This page shows only your own roles');
    await see('read: key /shared/motd');
    await press('Log out');
    await dialogOf(page, 'Log in to metastore').waitFor();
    assert.equal(await page.evaluate(() => sessionStorage.length), 0);
}, {requestsFail: true});

scenario('an edit and the watch survive the end of a token', async (tools) => {
    const {page, node, value, item, open, see, press, logIn} = tools;
    const asRoot = await enable(node);

    await open('#keys:/app/a');
    await logIn('alice', 'pw');
    await value.fill('two');
    await asRoot('user passwd alice --new-user-password=new');
    await see('Your session has ended');
    await logIn('alice', 'new');
    await press('Save');
    await see('Saved /app/a');
    await asRoot('put /app/live x');
    await item('live').waitFor();

    await asRoot('user delete alice');
    await logIn('root', 'rootpw');
    await item('/vault/').waitFor();
}, {requestsFail: true});

scenario('root manages authentication, users and roles', async (tools) => {
    const {page, node, open, see, press, confirm, inspect, logIn} = tools;
    const fill = (label, text) =>
        page.getByRole('dialog').getByLabel(label, {exact: true}).fill(text);
    const name = '<b>bob</b>';

    await node.supportsUsers();
    await open('#users');
    await see('Authentication is disabled');
    await press('Enable authentication');
    await fill('New password', 'rootpw');
    await fill('Repeat the password', 'other');
    await confirm('Enable');
    await see('The two passwords differ');
    await fill('Repeat the password', 'rootpw');
    await confirm('Enable');
    await logIn('root', 'rootpw');

    await press('Add role');
    await fill('Name', 'app');
    await confirm('Add');
    await press('Grant permission: role app');
    await page.getByLabel('Access').selectOption('read and write');
    await page.getByLabel('Key or prefix').fill('/app/');
    await inspect('users-grant');
    await confirm('Grant');
    await press('Add user');
    await fill('Name', name);
    await fill('New password', 'pw');
    await fill('Repeat the password', 'pw');
    await confirm('Add');
    await press(`Grant role: user ${name}`);
    await confirm('Grant');
    await see(`Granted the role app to ${name}`);
    await node.ctl(`--user=${name}:pw`, 'put', '/app/a', 'one');
    await see('read and write: prefix /app/');
    await inspect('users');

    await press('Revoke prefix /app/ from app');
    await confirm('Revoke');
    await see('Revoked access to prefix /app/ from app');
    await assert.rejects(node.ctl(`--user=${name}:pw`, 'get', '/app/a'), /permission denied/);
    await press(`Delete: user ${name}`);
    await confirm('Delete');
    await page.getByRole('row', {name}).waitFor({state: 'detached'});
    await press('Disable authentication');
    await confirm('Disable');
    await see('Every client has full access');
    await node.has('/app/a', 'one');
}, {requestsFail: true});
