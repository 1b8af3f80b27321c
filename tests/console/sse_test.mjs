/*
 * Tests a browser's native EventSource against the node, without any console code.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {eventually} from './nodes.mjs';

/** Opens an EventSource on the node's origin. Returns a function that reports what it received. */
async function follow(page, node) {
    await node.put('/favicon.ico', ''); /* avoids a 404 error in the browser's log */
    await page.goto(`${node.url}/livez`);
    await page.evaluate(() => new Promise((resolve) => {
        const source = new EventSource('/key?watch=true');
        const seen = window.seen = {connections: 0, values: []};

        source.onopen = () => resolve(seen.connections++);
        source.addEventListener('put', ({data}) => seen.values.push(atob(JSON.parse(data).value)));
    }));
    return () => page.evaluate(() => window.seen);
}

scenario('an EventSource misses nothing when storaged is killed', async ({page, node, report}) => {
    const seen = await follow(page, node);
    const values = [];

    async function write() {
        values.push(`${values.length}`);
        await node.put('/key', values.at(-1));
    }

    for (let kills = 0; kills < 5; kills++) {
        let isKilled = false;
        const killing = node.killWorker('storaged').finally(() => isKilled = true);

        while (!isKilled) await write();
        await killing;
        for (let i = 0; i < 100; i++) await write();
    }
    await eventually(async () => assert.deepEqual(await seen(), {connections: 1, values}));
    assert.equal((await node.status()).workers.find(({name}) => name === 'storaged').restarts, 5);
    report(`${values.length} writes`);
});

scenario('an EventSource resumes without gaps when apid is killed', async ({page, node}) => {
    const seen = await follow(page, node);

    await node.put('/key', 'before');
    await node.killWorker('apid');
    await eventually(async () =>
        assert.match(`${await node.send('GET', '/metrics')}`, /restarts_total\{worker="apid"\} 1/));
    await node.put('/key', 'between');
    await eventually(async () =>
        assert.deepEqual(await seen(), {connections: 2, values: ['before', 'between']}));
}, {requestsFail: true});
