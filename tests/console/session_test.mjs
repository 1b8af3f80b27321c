/*
 * Tests that nothing passes from one user of a tab to the next.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const OPTIONS = {requestsFail: true};
const PASSWORDS = {root: 'rootpw', alice: 'pw'};

/** Enables authentication, and adds the tools that all these tests need. */
async function prepare(tools) {
    const {page, node, see, logIn} = tools;
    const asRoot = async (line) => (await node.ctl('--user=root:rootpw', ...line.split(' '))).stdout;

    await node.put('/app/a', 'one');
    await node.put('/vault/secret-name', 'secret-value');
    await node.enableAuthentication();
    /* A user who is asked whether to leave the page may decide to stay. */
    page.on('dialog', (dialog) => dialog.dismiss());
    await page.clock.install();
    return {
        ...tools,
        asRoot,
        endToken: (user) => asRoot(`user passwd ${user} --new-user-password=${PASSWORDS[user]}`),
        async become(user) {
            await logIn(user, PASSWORDS[user]);
            await page.getByRole('dialog', {name: 'Log in'}).waitFor({state: 'detached'});
            await see(user, page.getByRole('banner'));
        },
        /** Lets the periodic check of the permissions run. */
        async idle() {
            await see('Your session has ended');
            await page.clock.runFor(11000);
        },
        async hasNoSecret() {
            assert.doesNotMatch(await page.evaluate(() => JSON.stringify([
                location.href, history.state, document.documentElement.outerHTML, sessionStorage,
                localStorage, [...document.querySelectorAll('input, textarea')].map(({value}) => value),
            ])), /secret-/);
        },
    };
}

scenario('after a token ends, only the same user gets the page back', async (tools) => {
    const {page, value, item, open, see, press, inspect, endToken, become, idle, hasNoSecret} =
        await prepare(tools);

    await open('#keys:/vault/secret-name');
    await become('root');
    await value.fill('secret-saved');
    await press('Save');
    await see('Saved /vault');
    await open('#keys:/app/a');
    await see('/app/a', page.getByRole('heading'));
    await value.fill('secret-draft');
    await endToken('root');
    await idle();
    assert.ok(await page.locator('main').isHidden());
    await inspect('login-again');
    await become('root');
    assert.equal(await value.inputValue(), 'secret-draft');

    await item('secret-name').click();
    await item('secret-name').click();
    await open('#usage:/vault/secret-');
    await open('#keys:/vault/secret-name');
    await press('New key');
    await page.getByLabel('Name').fill('/secret-dialog');
    await endToken('root');
    await idle();
    await become('alice');
    await item('/app/').waitFor();
    assert.equal(await page.getByRole('button', {name: 'Undo'}).count(), 0);
    for (let entries = await page.evaluate(() => history.length); entries > 2; entries--) {
        await hasNoSecret();
        await page.goBack();
    }
    await hasNoSecret();
    await open('#keys:/app/a');
    assert.equal(await value.inputValue(), 'one');
}, OPTIONS);

for (const [next, expected] of [['root', 'one'], ['alice', 'waiting']]) {
    scenario(`alice's waiting write leaves "${expected}" if ${next} logs in`, async (tools) => {
        const {page, value, open, see, press, asRoot, endToken, become, idle} = await prepare(tools);
        const tokens = [];

        await open('#keys:/app/a');
        await become('alice');
        await value.fill('waiting');
        await page.route('**/kv/txn', async (route) => {
            if (tokens.push(route.request().headers().authorization) === 1) await endToken('alice');
            await route.continue();
        });
        await press('Save');
        await idle();
        await become(next);
        await open('#keys:/app/a');
        await see(expected, page.getByRole('insertion'));
        assert.match(await asRoot('get /app/a'), new RegExp(expected));
        /* A request without a token would count as the user of a client certificate. */
        assert.deepEqual(tokens.map(Boolean), next === 'alice' ? [true, true] : [true]);
    }, OPTIONS);
}

scenario('a logout discards a draft and ends all requests', async (tools) => {
    const {page, value, open, see, press, endToken, become, hasNoSecret} = await prepare(tools);
    const isLoggedOut = async () => {
        await page.getByRole('dialog', {name: 'Log in'}).waitFor();
        await hasNoSecret();
        assert.equal(await page.evaluate(() => sessionStorage.length), 0);
    };
    const pending = new Set();

    await open('#keys:/vault/secret-name');
    await become('root');
    await value.fill('secret-draft');
    await press('Log out');
    await isLoggedOut();

    await become('root');
    await endToken('root');
    await see('Your session has ended');
    await Promise.all([page.waitForEvent('load'), press('Log out')]);
    await isLoggedOut();

    /* Playwright turns the back/forward cache off, so imitate a return from a later logout. */
    await become('root');
    await open('#keys:/vault/secret-name');
    await value.fill('secret-draft');
    await page.evaluate(() => {
        sessionStorage.clear();
        dispatchEvent(new PageTransitionEvent('pageshow', {persisted: true}));
    });
    await isLoggedOut();

    /* A response without content leaves the old page in place, as a canceled reload does. */
    page.on('request', (request) => request.url().includes('/v3/') && pending.add(request));
    page.on('requestfinished', (request) => pending.delete(request));
    page.on('requestfailed', (request) => pending.delete(request));
    await become('root');
    await open('#keys:/vault/secret-name');
    await value.fill('secret-draft');
    await page.route('**/ui/', (route) => route.fulfill({status: 204}));
    await press('Log out');
    await eventually(() => assert.equal(pending.size, 0));
    await hasNoSecret();
    assert.ok(await page.locator('body').isHidden());
}, OPTIONS);

scenario('what was begun without a login does not pass to the first user', async (tools) => {
    const {page, node, value, open, see, logIn} = tools;

    await node.put('/app/a', 'one');
    await open('#keys:/app/a');
    await value.fill('draft');
    await node.enableAuthentication();
    await logIn('root', 'rootpw');
    await see('root', page.getByRole('banner'));
    await open('#keys:/app/a');
    await see('version 1');
    assert.equal(await value.inputValue(), 'one');
}, OPTIONS);

scenario('a draft survives when authentication is disabled', async (tools) => {
    const {page, node, value, open, press, asRoot, become} = await prepare(tools);

    await open('#keys:/app/a');
    await become('alice');
    await value.fill('two');
    await asRoot('auth disable');
    await page.clock.runFor(11000);
    await page.getByRole('button', {name: 'Log out'}).waitFor({state: 'detached'});
    await press('Save');
    await node.has('/app/a', 'two');
}, OPTIONS);
