/*
 * Tests the console over HTTPS. Browsers then use HTTP/2, which has its own code path in apid.
 */
import assert from 'node:assert/strict';
import {X509Certificate} from 'node:crypto';
import {readFileSync, writeFileSync} from 'node:fs';

import {scenario, VIA} from './fixture.mjs';
import {sign} from './nodes.mjs';

scenario('files, watch, history and saving work over HTTP/2', async (tools) => {
    const {page, node, value, see, press} = tools;

    await node.switchToTls();
    const headers = (await page.goto(`${node.url}/ui/#keys:/a`)).headers();

    assert.match(headers['content-security-policy'], /default-src 'none'/);
    assert.equal(await page.evaluate(() => performance.getEntries()[0].nextHopProtocol), 'h2');
    await see('This key has no history');
    await node.put('/a', 'one');
    await value.fill('two');
    await press('Save');
    await see('one', page.getByRole('deletion'));
    await node.has('/a', 'two');
}, {ignoreHTTPSErrors: true});

/* Playwright cannot give a certificate to an unmodified Firefox. */
if (VIA !== 'firefox') scenario('a client certificate logs in, and is listed with its CA', async (tools) => {
    const {cluster, node, newPage} = tools;
    const dir = cluster.makeDirectory('certificates');
    const [old, fresh] = [await sign(dir, 'old-ca'), await sign(dir, 'new-ca')];
    const [root, alice] = [await sign(dir, 'root', fresh), await sign(dir, 'alice', old)];

    writeFileSync(`${dir}/cas.pem`, [old, fresh].map(({certPath}) => readFileSync(certPath)).join(''));
    await node.enableAuthentication();
    await node.switchToTls(['--tls-client-ca', `${dir}/cas.pem`], alice);
    const {page, see, inspect} =
        await newPage({ignoreHTTPSErrors: true, clientCertificates: [{origin: node.url, ...root}]});

    await page.goto(`${node.url}/ui/#users`);
    await see(`CA old-ca SHA-256 ${new X509Certificate(readFileSync(old.certPath)).fingerprint256}`);
    await page.getByRole('row', {name: /^alice@127.0.0.1 0 \d{4}-/}).waitFor();
    await page.getByRole('row', {name: /^root@127.0.0.1 \d+ now/}).waitFor();
    await inspect('certificates');
    const {stdout} = await node.ctl('--cacert', node.certPath, '--cert', root.certPath, '--key', root.keyPath, 'clients');

    assert.match(stdout, /CA new-ca\n.*\n.*\n +\d+ {2}now +root@127.0.0.1\n\nCA old-ca\n.*\n.*\n +0 {2}\S+Z {2}alice@/);
    await assert.rejects(node.ctl('--cacert', node.certPath, '--cert', alice.certPath, '--key', alice.keyPath, 'clients'),
        /permission denied/);
});
