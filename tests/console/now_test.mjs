/*
 * now: the plots, deaths of workers in them, and the frame around all screens.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';
import {underLoad} from './load.mjs';

scenario('load is plotted, and a death marked with its cost', ({page, node, open, see, inspect}) =>
    underLoad(node, 150, async () => {
        await open('');
        await see(/^writes [45]\d$/);
        await node.killWorker('storaged');
        await see(/storaged died · back in [\d.]+ m?s/, page.getByRole('img', {name: 'Latency'}));
        await see(/No request failed.*at most [\d.]+ /);
        await inspect('now');
    }));

scenario('transactions count as writes, bad requests as errors', async ({node, open, see}) => {
    await open('#now');
    await see('writes 0');
    await node.send('PATCH', '/', '{"a": "1"}');
    await see(/^write p50 \d/);
    for (let i = 0; i < 5; i++) await assert.rejects(node.send('GET', '/a?nonsense=1'));
    await see(/refused \(4xx\) [1-5]/);
});

scenario('the page outlives apid, and the node', async ({page, node, open, see}) => {
    await open('#now');
    await see('writes 0');
    await node.killWorker('apid');
    await see('Its connections were reset');
    await node.kill();
    await see('This node has not answered since');
    await node.start();
    await see('node restarted');
    assert.equal(await page.getByText('has not answered').count(), 0);
}, {requestsFail: true});

scenario('the chosen theme is remembered', async ({page, open, press}) => {
    await open('');
    await press('Switch between light and dark');
    await page.reload();
    assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), 'dark');
});
