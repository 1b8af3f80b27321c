/*
 * Tests the console over HTTPS. Browsers then use HTTP/2, which has its own code path in apid.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';

scenario('files, watch, history and saving work over HTTP/2', async (tools) => {
    const {page, node, value, open, see, press} = tools;

    await node.switchToTls();
    const headers = (await open('#keys:/a')).headers();

    assert.match(headers['content-security-policy'], /default-src 'none'/);
    assert.equal(await page.evaluate(() => performance.getEntries()[0].nextHopProtocol), 'h2');
    await see('This key has no history');
    await node.put('/a', 'one');
    await value.fill('two');
    await press('Save');
    await see('one', page.getByRole('deletion'));
    await node.has('/a', 'two');
}, {ignoreHTTPSErrors: true});
