/*
 * Tests malicious, binary and large keys and values, and large numbers of keys.
 */
import assert from 'node:assert/strict';
import {randomBytes} from 'node:crypto';
import {readFileSync} from 'node:fs';

import {scenario, VIA} from './fixture.mjs';

scenario('HTML is shown as text, and a long key name fits the page', async (tools) => {
    const {page, node, item, open, see, inspect} = tools;
    const markup = '<script>throw 1</script><img src=x onerror="throw 2">';

    await node.put(`/${encodeURIComponent(markup)}${'W'.repeat(300)}`, markup);
    await open('#keys');
    await item('<script>').click();
    await item('<img').click();
    await see(markup, page.getByRole('heading'));
    await see(markup, page.getByRole('insertion'));
    assert.equal(await page.locator('main :is(script, img)').count(), 0);
    await inspect('markup');
});

scenario('binary data and line endings are preserved exactly', async (tools) => {
    const {page, node, value, item, open, press} = tools;

    await node.put('/%ff/gr%C3%BC%C3%9F%00%fe', Buffer.from([0, 0xff]));
    await node.put('/lines', '\ufeffa\r\nb');
    await open('#keys');
    await item('/\\xff/').click();
    await item('grüß\\x00\\xfe').click();
    await page.reload();
    await press('Edit hex');
    assert.equal(await value.inputValue(), '00 ff');
    for (const invalid of ['00 f', '0 ff 1', '00000000  00 ff  |..|']) {
        await value.fill(invalid);
        await press('Save');
        assert.match(await value.evaluate((field) => field.validationMessage), /pairs/);
    }
    await value.fill('00 fe 80');
    await press('Save');
    await node.has('/%ff/gr%C3%BC%C3%9F%00%fe', [0, 0xfe, 0x80]);

    await item('/lines').click();
    await press('Text');
    await value.fill(`${await value.inputValue()}\nc`);
    await press('Save');
    await node.has('/lines', '\ufeffa\r\nb\r\nc');
});

scenario('non-Latin names are searchable and keep their path order', async (tools) => {
    const {page, node, item, open} = tools;
    const cases = [['می\u200cخواهم'], ['山田\u3000太郎'], ['C:\\xy'], ['ΟΔΟΣΤΡΩΜΑ', 'ΟΔΟΣ'],
        ['İzmir', 'izmir'], ['cafe\u0301', 'caf\u00e9'], ['\x01', '\\x01']];
    const left = async (text) => (await page.getByRole('heading').getByText(text).boundingBox()).x;

    await open('#keys:/אב/12');
    assert.ok(await left('אב') < await left('12'));
    for (const [i, [name, typed = name]] of cases.entries()) {
        await node.put(`/in/${i}-${encodeURIComponent(name)}`, '');
        await page.getByLabel('Filter').fill(typed);
        await item(`/in/${i}-`).waitFor();
    }
});

scenario('values of 1 MB are shown, compared, saved and downloaded', async (tools) => {
    const {page, node, value, open, see, press, report} = tools;
    const text = randomBytes(1 << 19).toString('hex').replace(/(.{63})./g, '$1\n');
    const noise = randomBytes(1 << 20);

    await node.put('/text', text);
    await node.put('/noise', randomBytes(1 << 20));
    await node.put('/noise', noise);
    for (const key of ['/text', '/noise']) {
        const startMs = Date.now();

        await open(`#keys:${key}`);
        await see(key, page.getByRole('heading'));
        await see('more lines');
        report(`${key} with its diff: ${Date.now() - startMs} ms`);
    }
    /* Playwright does not see this download in an unmodified Firefox. */
    if (VIA !== 'firefox') {
        const [download] = await Promise.all([page.waitForEvent('download'), press('Download')]);

        assert.ok(readFileSync(await download.path()).equals(noise));
    }
    await open('#keys:/text');
    await press('Text');
    await press('Show and edit all');
    await value.press('Control+End');
    await value.press('!');
    await press('Save');
    await node.has('/text', `${text}!`);
    await see('!', page.getByRole('insertion'));
});

scenario('100,000 keys in one folder are loaded and rendered in pages', async (tools) => {
    const {page, node, item, open, see, press, report} = tools;
    const timed = async (what, act, text) => {
        const startMs = Date.now();

        await act();
        await see(text);
        report(`${what}: ${Date.now() - startMs} ms`);
    };

    for (let first = 100000; first < 200000; first += 1000) {
        const pairs = Array.from({length: 1000}, (_, i) => [`k${first + i}`, 'v']);

        await node.send('PATCH', '/many/', JSON.stringify(Object.fromEntries(pairs)));
    }
    await node.put('/next', 'v');
    await timed('the page', () => open('#keys'), '/next');
    await timed('the folder', () => item('/many/ 100,000').click(), '99,900 more keys');
    await timed('more of it', () => item('more keys').click(), '99,800 more keys');
    assert.equal(await page.getByRole('treeitem').count(), 203);
    assert.ok(await page.evaluate(() => performance.getEntriesByType('resource')
        .reduce((sum, {encodedBodySize}) => sum + encodedBodySize, 0)) < 1e6);
    await timed('the filter', () => page.getByLabel('Filter').fill('199999'), '1 key found');
    await timed('deleting all', () => node.send('DELETE', '/many/?prefix=true'), '0 keys found');
    await timed('among the deleted', () => press('Deleted'), '1 deleted key found');
});

scenario('100,000 keys in 200 folders do not need one request per folder', async (tools) => {
    const {page, node, item, open, see, report} = tools;
    const pairs = Array.from({length: 500}, (_, i) => [i, 'v']);
    let requests = 0;

    for (let i = 0; i < 200; i++) {
        await node.send('PATCH', `/many/${i}/`, JSON.stringify(Object.fromEntries(pairs)));
    }
    await open('#keys');
    await page.getByLabel('Watch').uncheck();
    await item('/many/').click();
    const startMs = Date.now();

    page.on('request', (request) => requests += request.url().endsWith('/range'));
    await see('50,000 more keys');
    report(`${Date.now() - startMs} ms, ${requests} requests`);
    assert.ok(requests < 50);
    assert.equal(await item(/ 500$/).count(), 100);
});

scenario('encodings and diffs round-trip for all short inputs', async ({page, open}) => {
    await open('');
    assert.deepEqual(await page.evaluate(async () => {
        const load = (name) => import(new URL(name, document.scripts[0].src));
        const [bytes, {compare, compareBytes}] =
            await Promise.all([load('bytes.js'), load('diff.js')]);
        const words = (parts, length) => length === 0 ? ['']
            : ['', ...words(parts, length - 1).flatMap((word) => parts.map((part) => word + part))];
        const side = (a, b, other) => compare([...a], [...b])
            .filter(({tag}) => tag !== other).map(({text}) => text).join('');
        const texts = words([...'abc'], 4);
        const patched = (a, b) => compareBytes(a, b).reduceRight((text, [old, fresh]) =>
            text.slice(0, old.from) + b.slice(fresh.from, fresh.to) + text.slice(old.to), a);
        const values = words(['a', 'b', '0123456789'], 4);

        return [
            words(['\\', 'x', '41', '%', '\0', '\n', '\xc3', '\xbc', '\xff'], 4).filter((key) =>
                bytes.parseKey(bytes.showKey(key)) !== key ||
                bytes.fromUrl(bytes.toUrl(key)) !== key || bytes.fromHex(bytes.toHex(key)) !== key),
            texts.filter((a) =>
                texts.some((b) => side(a, b, 'ins') !== a || side(a, b, 'del') !== b)),
            values.filter((a) => values.some((b) => patched(a, b) !== b)),
            words([...'"\\ {],:'], 3).map((word) => ({[word]: [word, {}, [1]]})).filter((value) =>
                bytes.indentJson(JSON.stringify(value)) !== JSON.stringify(value, null, 2)),
        ].flat();
    }), []);
});
