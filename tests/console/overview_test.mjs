/*
 * Tests the Overview screen (charts and worker restart markers) and the application shell.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {underLoad} from './load.mjs';
import {eventually} from './nodes.mjs';

const samplesOn = async (node) => (await node.call('admin/timeline')).samples ?? [];

scenario('load is plotted and a worker restart is marked', ({page, node, open, see, inspect}) =>
    underLoad(node, 150, async () => {
        await eventually(async () => assert.ok((await samplesOn(node)).length > 0));
        await open('');
        await node.killWorker('storaged');
        await see(/storaged restarted · down [\d.]+ m?s/, page.getByRole('img', {name: 'Latency'}));
        await see(/No requests failed.*at most [\d.]+ /);
        await see(/^writes: [45]\d$/);
        await inspect('overview');
    }));

scenario('the charts outlive the workers, and the page the node', async ({page, node, open, see}) => {
    await eventually(async () => {
        await node.put('/a', '1');
        assert.ok((await samplesOn(node)).some(({writes}) => writes > 0));
    });
    await node.killWorker('apid');
    await node.killWorker('raftd');
    await eventually(async () => assert.ok((await samplesOn(node)).some(({writes}) => writes > 0)));
    await open('#overview');
    await see('Open connections were reset');
    await see('raftd restarted');
    await node.kill();
    await see('This node has not responded since');
    await see('The charts cannot be updated');
    await node.start();
    await page.getByText('has not responded').waitFor({state: 'hidden'});
    await page.getByText('cannot be updated').waitFor({state: 'hidden'});
}, {requestsFail: true});

scenario('one node charts all members, and gets the past back after a restart', async (tools) => {
    const {cluster: {nodes: [first, second, third]}, open, see} = tools;

    await open('');
    await see('on 3 of 3 members');
    await third.kill();
    const past = await samplesOn(second);

    await first.kill();
    await first.start();
    await eventually(async () => {
        const restored = (await samplesOn(first)).map((sample) => JSON.stringify(sample));

        assert.deepEqual(past.filter((sample) => !restored.includes(JSON.stringify(sample))), []);
    });
    await eventually(async () => assert.ok((await samplesOn(first)).length > past.length));
    await see('No current metrics from node 3. It is unreachable.');
    await see('on 2 of 3 members');
    await see('≥ 0');
}, {size: 3, requestsFail: true});

/** An hour in which member 2 was slow, down and restarted. Member 3 has no samples. */
function eventfulHour(nowMs) {
    const sample = (member, age) => {
        const noise = 1 + 0.1 * Math.sin(age * age * member);
        const fsync = noise * (member === 2 && age > 100 && age < 160 ? 400000 : 2000 * member);

        return {
            member: `${member}`, time_ms: nowMs - age * 10000, duration_ms: 10000,
            writes: 1000 * member * noise, reads: 9000 / member * noise,
            write_p50_us: fsync / 2, write_p99_us: 2 * fsync, read_p99_us: 300 * member * noise,
            fsync_p50_us: fsync / 3, fsync_p99_us: fsync,
            started_s: nowMs / 1000 - (member === 2 && age <= 80 ? 805 : 9000),
        };
    };

    return Array.from({length: 360}, (_, age) =>
        (age > 80 && age <= 100 ? [1] : [1, 2]).map((member) => sample(member, age))).flat();
}

scenario('an hour is drawn at once, with gaps and without a silent member', async (tools) => {
    const {page, open, see, press, inspect} = tools;
    const nowMs = 1800000000000;

    await page.route('**/admin/timeline',
        (route) => route.fulfill({json: {now_ms: nowMs, samples: eventfulHour(nowMs)}}));
    await open('');
    await see('No current metrics from node 3. It may have just started');
    await see('≥ 300');
    await see('node 2 started');
    const writes = page.getByRole('img', {name: 'Writes per second'});

    assert.equal(await writes.locator('.line').count(), 3);
    await inspect('overview-members');
    await writes.locator('..').hover({position: {x: 80, y: 80}});
    await writes.locator('.cursor').waitFor({state: 'attached'});
    await press('node 2');
    await see(/^writes: 200$/);
    await page.unrouteAll({behavior: 'ignoreErrors'});
}, {size: 3});

scenario('/ui leads to the console and keeps the query and the screen', async (tools) => {
    const {page, node, see} = tools;

    await page.goto(`${node.url}/ui?from=mail#leases`);
    await see('There are no leases');
    assert.equal(page.url(), `${node.url}/ui/?from=mail#leases`);
});

scenario('the chosen theme is remembered', async ({page, open, press}) => {
    await open('');
    await press('Toggle dark mode');
    await page.reload();
    assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), 'dark');
});
