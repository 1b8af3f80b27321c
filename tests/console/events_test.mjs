/*
 * Tests the Events screen.
 */
import assert from 'node:assert/strict';
import {readFileSync} from 'node:fs';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

const rows = (page, name) => page.getByRole('row', {name});

scenario('an election is listed with its cause and its local time', async (tools) => {
    const {page, cluster, open, see, inspect} = tools;
    const [leader, follower] = await cluster.leaderFirst();

    await open('#events', follower);
    await see('Times are in your time zone, America/St_Johns');
    await follower.killWorker('storaged');
    await rows(page, /Worker · warning killed .*storaged/).waitFor();
    const killedMs = Date.now();

    await leader.kill();
    const election = rows(page, new RegExp(`Election.* elected leader.* member ${leader.id}\\b`));

    await election.first().waitFor();
    const time = await election.first().getByRole('cell').first().textContent();
    const timeMs = Date.parse(time.replace(' ', 'T').replace(' ', ''));

    assert.match(time, / -0[23]:30$/);
    assert.ok(timeMs >= killedMs && timeMs <= Date.now(), time);
    assert.match(await election.first().getByRole('cell').nth(2).textContent(), /^[a-z ]+$/);
    await inspect('events');

    await page.getByLabel('Kind').selectOption('Election');
    await rows(page, /storaged/).waitFor({state: 'detached'});
    await follower.kill();
    await see('The events cannot be loaded');
    await follower.start();
    await page.reload();
    await see(time);
    assert.equal(await rows(page, /storaged/).count(), 0);
    await page.getByLabel('Kind').selectOption('Quarantine');
    await see('This node has recorded no events of this kind');
}, {size: 3, requestsFail: true, timezoneId: 'America/St_Johns'});

scenario('older events are loaded on request', async ({page, node, open, press}) => {
    for (let i = 0; i < 60; i++) {
        for (const action of ['ACTIVATE', 'DEACTIVATE']) {
            await node.call('maintenance/alarm', {action, alarm: 'NOSPACE', memberID: 1});
        }
    }
    await open('#events:alarm');
    await eventually(async () => assert.equal(await rows(page, /NOSPACE/).count(), 100));
    await press('Show older');
    await eventually(async () => assert.equal(await rows(page, /NOSPACE/).count(), 120));
});

scenario('the filter offers every kind that a node records', async ({page, open}) => {
    const header = readFileSync(new URL('../../common/node/event.h', import.meta.url), 'utf8');

    await open('#events');
    assert.deepEqual(
        await page.getByRole('option').evaluateAll((options) => options.map(({value}) => value)),
        ['', ...[...header.matchAll(/^ +X\(\w+, +"(\w+)"/gm)].map(([, name]) => name)]);
});
