/*
 * tls: over HTTPS a browser speaks HTTP/2, which is another server within apid.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';

/* Node's fetch cannot be told of a certificate that was made after it started. */
process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0';

scenario('files, watch, history and saving work over HTTP/2', async (tools) => {
    const {page, node, value, open, see, press} = tools;

    await node.switchToTls();
    const headers = (await open('#keys:/a')).headers();

    assert.match(headers['content-security-policy'], /default-src 'none'/);
    assert.equal(await page.evaluate(() => performance.getEntries()[0].nextHopProtocol), 'h2');
    await see('History has nothing of this key');
    await node.put('/a', 'one');
    await value.fill('two');
    await press('Save');
    await see('one', page.getByRole('deletion'));
    await node.has('/a', 'two');
}, {ignoreHTTPSErrors: true});
