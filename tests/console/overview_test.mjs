/*
 * Tests the Overview screen (charts and worker restart markers) and the application shell.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {underLoad} from './load.mjs';

scenario('load is plotted and a worker restart is marked', ({page, node, open, see, inspect}) =>
    underLoad(node, 150, async () => {
        await open('');
        await see(/^writes [45]\d$/);
        await node.killWorker('storaged');
        await see(/storaged restarted · down [\d.]+ m?s/, page.getByRole('img', {name: 'Latency'}));
        await see(/No requests failed.*at most [\d.]+ /);
        await inspect('overview');
    }));

scenario('transactions count as writes, bad requests as errors', async ({node, open, see}) => {
    await open('#overview');
    await see('writes 0');
    await node.send('PATCH', '/', '{"a": "1"}');
    await see(/^write p50 \d/);
    for (let i = 0; i < 5; i++) await assert.rejects(node.send('GET', '/a?nonsense=1'));
    await see(/rejected \(4xx\) [1-5]/);
});

scenario('the page survives restarts of apid and of the node', async ({page, node, open, see}) => {
    await open('#overview');
    await see('writes 0');
    await node.killWorker('apid');
    await see('Open connections were reset');
    await node.kill();
    await see('This node has not responded since');
    await node.start();
    await see('node restarted');
    assert.equal(await page.getByText('has not responded').count(), 0);
}, {requestsFail: true});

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
