/*
 * Tests that the console loses nothing that the user has typed, granted or chosen.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const OPTIONS = {requestsFail: true};

scenario('unsaved text survives a restore, an undo and a revoked role', async (tools) => {
    const {page, node, value, open, see, press, confirm, logIn} = tools;
    const root = (...words) => node.ctl('--user=root:rootpw', ...words);
    const isKept = async () => assert.equal(await value.inputValue(), 'unsaved');

    await node.enableAuthentication();
    for (const text of ['one', 'two']) await root('put', '/app/a', text);
    await open('#keys:/app/a');
    await logIn('alice', 'pw');
    await see('version 2');
    await value.fill('unsaved');
    await press('Restore revision 2');
    await confirm('Restore');
    await see('Restored /app/a. Your unsaved text is still in the editor.');
    await isKept();
    await press('Undo');
    await see('Reverted /app/a');
    await isKept();
    assert.equal(await page.getByText('Another client').count(), 0);
    await root('user', 'revoke-role', 'alice', 'app');
    await see('Your unsaved text is kept below');
    assert.ok(await value.isVisible());
    await isKept();
    await root('user', 'grant-role', 'alice', 'app');
    await press('Save');
    await eventually(async () => assert.equal((await root('get', '/app/a')).stdout, 'unsaved\n'));
}, OPTIONS);

scenario('a grant adds to a permission, names are trimmed, and root can log in', async (tools) => {
    const {page, node, open, see, press, confirm, logIn} = tools;
    const fill = (label, text) => page.getByRole('dialog').getByLabel(label, {exact: true}).fill(text);

    await node.supportsUsers();
    await node.ctl('user', 'add', 'root', '--no-password');
    await open('#users');
    await press('Add role');
    await fill('Name', ' app ');
    await confirm('Add');
    for (const access of ['read', 'write']) {
        await press('Grant permission: role app');
        await page.getByLabel('Access').selectOption(access);
        await page.getByLabel('Key or prefix').fill('/app/');
        await confirm('Grant');
        await see(`${access}: prefix /app/`);
    }
    await see('read and write: prefix /app/');
    await press('Add user');
    await fill('Name', ' bob ');
    await page.getByLabel('No password').check();
    await confirm('Add');
    await see('Added the user bob.');
    assert.deepEqual([(await node.call('auth/user/list')).users, (await node.call('auth/role/list')).roles],
        [['bob', 'root'], ['app']]);
    await press('Enable authentication');
    await fill('New password', 'rootpw');
    await fill('Repeat the password', 'rootpw');
    await confirm('Enable');
    await logIn('root ', 'rootpw');
    await see('authentication enabled');
}, OPTIONS);

scenario('long names are shown whole, any versions are compared, and Back keeps the view', async (tools) => {
    const {page, node, item, open, see, press, inspect} = tools;
    const folder = '/registry/customresources.example.com/production-eu-west-1/frontend-deployment-';
    const filter = page.getByLabel('Filter');

    for (const text of ['a\nb\n', 'a\nc\n', 'a\r\nb\n']) await node.put(`${folder}blue`, text);
    await node.put(`${folder}green`, 'v');
    await open('#keys');
    await filter.fill('frontend');
    await see('2 keys found');
    assert.deepEqual(await page.locator('.label').evaluateAll((labels) => labels.map((label) =>
        label.scrollWidth <= label.clientWidth)), [true, true]);
    await inspect('search');
    await item('blue').click();
    await press('Compare with revision 2');
    await see('Each version is compared with revision 2');
    assert.deepEqual(await page.locator('ins, del').allTextContents(), ['aLF', 'aCRLF']);
    await inspect('compare');

    await open('#usage');
    await press('Requests');
    await open('#leases');
    await filter.fill('lock');
    await see('Found 0');
    await open('#overview');
    await page.goBack();
    await see('Found 0');
    assert.equal(await filter.inputValue(), 'lock');
    await page.goBack();
    await page.getByRole('button', {name: 'Requests', pressed: true}).waitFor();
    await page.goBack();
    await see('2 keys found');
    assert.equal(await filter.inputValue(), 'frontend');
});
