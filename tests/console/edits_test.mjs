/*
 * Tests that a save changes only the edited bytes, and that a diff shows every byte that differs.
 */
import assert from 'node:assert/strict';

import {scenario} from './fixture.mjs';

const VALUES = [
    '{"port":5}\n',
    '{"port":5}\r\n',
    ' {"a" : [ ], "port": 5,"b":{ } }\t\n\n',
    '{\n\t"port": 5,\n\n    "list": [1, 2]\n}\n',
    '{\r\n    "port":5\r\n}\r\n',
    '{\r\n"a":1,\n"port":5,\r"b":2\r\n}',
    '\ufeff{"port":5}\r\n',
    '{"n":[12346789012346789012,1.0,-0,1E+400],"n":"\\u00e9\\/\\ud800 , : ","port":5}',
    'a=1\r\nport=5\nb=\u00a0\u2028\rc=3  \n\n',
];

scenario('an edit changes only the edited bytes, in every format', async (tools) => {
    const {page, node, value, open, see, press} = tools;

    for (const [i, stored] of VALUES.entries()) {
        const formats = /^ *{/.test(stored) ? ['Text', 'Edit hex', 'JSON'] : ['Text', 'Edit hex'];

        for (const [j, format] of formats.entries()) {
            const key = `/${i}-${j}`;
            const digits = format === 'Edit hex' ? ['35', '36'] : ['5', '6'];

            await node.put(key, stored);
            await open(`#keys:${key}`);
            await see(key, page.getByRole('heading'));
            await press(format);
            await value.fill((await value.inputValue()).replace(...digits));
            /* A change of the format must not change the edited value either. */
            if (i % 2 === 1) await press(formats.at(j - 1));
            await press('Save');
            await see(`Saved ${key}`);
            assert.equal(`${await node.send('GET', key)}`, stored.replace('5', '6'), format);
        }
    }
});

scenario('typed text takes the layout of the value, and white space can be edited', async (tools) => {
    const {page, node, value, open, see, press, inspect} = tools;
    const edit = async (key, stored, keys, text) => {
        await node.put(key, stored);
        await open(`#keys:${key}`);
        await see(key, page.getByRole('heading'));
        for (const name of keys) await value.press(name);
        await value.pressSequentially(text);
    };

    await edit('/member', '{"a": 1,  "b": 2}\n', ['Control+Home', 'ArrowDown', 'End'], '\n  "c": 3,');
    await inspect('edit-indented');
    await press('Save');
    await node.has('/member', '{"a": 1,  "c": 3,  "b": 2}\n');

    await edit('/newline', '{"a":1}\n', ['Control+End', 'Backspace'], '');
    await press('Save');
    await node.has('/newline', '{"a":1}');

    await edit('/mark', '\ufeffa\r\nb\nc\r\n', ['Control+Home'], '#\n');
    await press('Save');
    await node.has('/mark', '\ufeff#\r\na\r\nb\nc\r\n');

    await edit('/invalid', '{"a":1,"b":"x: y , z"}', ['Control+End', 'ArrowUp', 'End', 'Backspace'], '');
    await press('Save');
    assert.match(await value.evaluate((field) => field.validationMessage), /JSON/);
    await press('Text');
    await press('Save');
    await node.has('/invalid', '{"a":1,"b":"x: y , z}');
});

scenario('a diff shows white space, line endings and invisible characters', async (tools) => {
    const {page, node, open, see, press, confirm, inspect} = tools;
    const cases = [
        ['{"port":5}\n', '{"port":5}', '}LF', '}'],
        ['{"a":1}', '{"a": 1}', '{"a":1}', '{"a": 1}'],
        ['{\n  "a": 1\n}', '{\n\t"a": 2\n}', '··"a": 1LF', 'TAB"a": 2LF'],
        ['a b', 'a\u00a0b ', 'a b', 'aU+00A0b·'],
        ['caf\u00e9', 'cafe\u0301', 'caf\u00e9', 'cafeU+0301'],
        ['a\r\nsame\nb  c\r', '\ufeffa\nsame\nb c', 'aCRLF|b··cCR', 'BOMaLF|b c'],
    ];
    const lines = async (role) => (await page.getByRole(role).allTextContents()).join('|');

    for (const [i, [before, after, ...expected]] of cases.entries()) {
        await node.put(`/${i}`, before);
        await node.put(`/${i}`, after);
        await open(`#keys:/${i}`);
        await see(`/${i}`, page.getByRole('heading'));
        await page.getByRole('insertion').first().waitFor();
        assert.deepEqual([await lines('deletion'), await lines('insertion')], expected);
    }
    await inspect('diff-white-space');
    await press('Undo revision 13');
    await confirm('Restore');
    await node.has('/5', cases[5][0]);
});

scenario('passwords, permissions and the inside of names keep their spaces', async (tools) => {
    const {page, node, open, see, press, confirm, logIn} = tools;
    const fill = (label, text) => page.getByRole('dialog').getByLabel(label).fill(text);
    const [user, role, password, key] = ['b  ob', 'my  role', ' p  w ', ' /a  b '];

    await node.enableAuthentication();
    await open('#users');
    await logIn('root', 'rootpw');
    await press('Add role');
    await fill('Name', role);
    await confirm('Add');
    await press('Grant permission: role my role');
    await page.getByLabel('Access').selectOption('read and write');
    await page.getByLabel('Applies to').selectOption('One key');
    await fill('Key or prefix', key);
    await confirm('Grant');
    await press('Add user');
    await fill('Name', user);
    await fill('New password', password);
    await fill('Repeat the password', password);
    await confirm('Add');
    await press('Grant role: user b ob');
    await page.getByRole('dialog').getByLabel('Role').selectOption({value: role});
    await confirm('Grant');
    await see('Granted the role');
    assert.equal(await page.getByRole('cell').getByText('b ob').innerText(), user);
    await press('Log out');
    await logIn(user, password);
    await see('This page shows only your own roles');
    await open('#keys');
    await press('New key');
    await fill('Name', key);
    await fill('Value', ' v \n');
    await confirm('Create');
    await see('version 1');
    const {stdout} = await node.ctl(`--user=${user}`, `--password=${password}`, 'get', key);

    assert.ok(stdout.includes(' v \n'), stdout);
}, {requestsFail: true});

/** Runs in the browser. Returns descriptions of the cases that fail. */
async function editAtRandom() {
    const load = (name) => import(new URL(name, document.scripts[0].src));
    const [{jsonView, textView}, {align}] = await Promise.all([load('views.js'), load('align.js')]);
    let seed = 1;
    const below = (n) => (seed = seed * 48271 % 2147483647) % n;
    const pick = (...items) => items[below(items.length)];
    const list = (length, make) => Array.from({length}, (_, i) => make(i));
    const failures = [];
    const expect = (stored, found, wanted) =>
        found === wanted || failures.push([stored, found, wanted].map((text) => `${text}`.slice(0, 300)));
    const gap = () => pick('', '', ' ', '  ', '\t');
    const members = (make) => `${gap()}${list(below(4), make).map((text) => text + gap()).join(`,${gap()}`)}`;
    const json = (depth) => [
        () => pick('5', '5', '1e999', '"x: , \\" ]"', 'null'),
        () => `[${members(() => json(depth - 1))}]`,
        () => `{${members(() => `"k"${gap()}:${gap()}${json(depth - 1)}`)}}`,
    ][depth > 0 ? below(3) : 0]();

    for (let round = 0; round < 1000; round++) {
        /* Replace some of the numbers. */
        const stored = `${gap()}[${json(4)}]${pick('', '\n', '\r\n')}`;
        const choices = list(stored.length, () => pick('5', '5', '678', '"a: b"'));
        const replace = (text, at = 0) => text.replace(/5/g, () => choices[at++]);
        const view = jsonView(stored);

        expect(stored, view.apply(replace(view.text)), replace(stored));

        /* Delete some lines, or change them. All others must keep their endings. */
        const lines = list(1 + below(12), (i) => `line ${i}${pick('\n', '\r\n', '\r')}`);
        const change = pick(() => '', (line) => `#${line}`, (line) => line.replace(/.+/, 'new'));
        const wanted = lines.map((line) => below(3) === 0 ? change(line) : line).join('');

        expect(lines, textView(lines.join('')).apply(wanted.replace(/\r\n?/g, '\n')), wanted);

        /* The changes are as small as those of the quadratic algorithm. */
        const [a, b] = list(2, () => list(below(12), () => pick(...'abcd')));
        const common = a.reduce((row, item) => b.reduce((next, other, j) =>
            [...next, item === other ? row[j] + 1 : Math.max(row[j + 1], next[j])], [0]),
        list(b.length + 1, () => 0)).at(-1);

        expect([a, b], align(a, b).changes.flat().reduce((sum, {from, to}) => sum + to - from, 0),
            a.length + b.length - 2 * common);
    }

    /* Edits at both ends of a large value leave everything between them alone. */
    const large = `[5,${list(50000, () => `0${gap()}`).join(',')},5]`;
    const view = jsonView(large);

    expect('large', view.apply(view.text.replace('5,', '').replace('5', '6')),
        large.replace('5,', '').replace('5', '6'));

    /* Too many edits are rejected, but only if bytes that were left alone could change. */
    const rows = list(5000, (i) => `${i}\n`);
    const reversed = rows.toReversed().join('');

    expect('uniform', textView(rows.join('').replaceAll('\n', '\r\n')).apply(reversed),
        reversed.replaceAll('\n', '\r\n'));
    try {
        failures.push(textView(`${rows.join('')}\r\n`).apply(reversed).length);
    } catch (error) {
        expect('mixed', error.message.includes('smaller steps'), true);
    }
    return failures.slice(0, 5);
}

scenario('random edits of random layouts change nothing else', async ({page, open}) => {
    await open('');
    assert.deepEqual(await page.evaluate(editAtRandom), []);
});
