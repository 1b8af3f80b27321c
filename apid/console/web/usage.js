/*
 * The Usage screen: what fills the store, and what loads this node. #usage:PREFIX narrows both.
 */
import {call, isRemote, pause} from './api.js';
import {fromUrl, parseKey, showKey, toUrl} from './bytes.js';
import {h, render, svg} from './dom.js';
import {count, size} from './format.js';
import {button, card, choice, heading, notice, table, tile} from './widgets.js';

const ROWS = 15;
const POLL_MS = 3000;
const SCAN_DEADLINE_MS = 300000;

/** For each view: its call, its columns, and the fields that make up a row's bar. */
const SPACE_COLUMNS = {Keys: ['keys', count], Live: ['live_bytes', size], History: ['history_bytes', size]};
const LOAD_COLUMNS = {Requests: ['requests', count], Bytes: ['bytes', size], Events: ['events', count]};
const load = (field) => ({path: 'admin/top', by: field.toUpperCase(), columns: LOAD_COLUMNS, bar: [field]});
const VIEWS = {
    Space: {path: 'admin/du', columns: SPACE_COLUMNS, bar: ['live_bytes', 'history_bytes']},
    Requests: load('requests'),
    Traffic: load('bytes'),
    Watches: load('events'),
};

/** The name of the chosen view. It outlives a visit to another screen. */
let chosen = 'Space';

const numberOf = (row, field) => Number(row[field] ?? 0);
const linkTo = (screen, key) => h('a', {href: `#${screen}:${toUrl(key)}`}, showKey(key));

/** A row's share of the total. The history is drawn in a second color. */
function shareBar(row, total, fields) {
    const whole = fields.reduce((sum, field) => sum + numberOf(total, field), 0) || 1;
    const [first, second = 0] = fields.map((field) => 100 * numberOf(row, field) / whole);

    return h('div.share',
        svg('svg', {viewBox: '0 0 100 1', preserveAspectRatio: 'none', 'aria-hidden': true},
            svg('rect', {class: 'accent', width: first, height: 1}),
            svg('rect', {class: 'warn', x: first, width: second, height: 1})),
        h('span', `${Math.round(first + second)}%`));
}

function report({total = {}, has_exact_keys: hasExactKeys, has_exact_clients: hasExactClients, ...lists}, {columns, bar, by}) {
    const [prefixes, keys, clients] = [lists.prefixes, lists.keys, lists.clients]
        .map((rows = []) => rows.filter((row) => bar.some((field) => numberOf(row, field) > 0)));
    const cells = (row, isExact) => Object.values(columns).map(([field, format]) =>
        (isExact ? '' : '~') + format(numberOf(row, field)));
    const legend = () =>
        !by && h('span.legend.muted', h('span.accent', 'live'), h('span.warn', 'history'));
    const list = (title, name, rows, show, isExact = hasExactKeys) => rows.length > 0 && card(title, legend(),
        table([name, 'Share', ...Object.keys(columns)],
            rows.map((row) => [show(atob(row.name)), shareBar(row, total, bar), ...cells(row, isExact)])));
    const most = by ? 'Busiest' : 'Largest';

    return [
        h('dl.tiles', Object.keys(columns).map((name, i) =>
            tile(name, cells(total, hasExactClients)[i], by ? 'on this node, in the last minute' : 'with this prefix'))),
        keys.length + prefixes.length === 0 && h('p.card.muted', by
            ? 'No key with this prefix had such activity in the last minute.'
            : 'There are no keys with this prefix.'),
        list(`${most} prefixes`, 'Prefix', prefixes, (name) => linkTo('usage', name)),
        list(`${most} clients`, 'Client', clients, showKey, hasExactClients),
        list(`${most} keys`, 'Key', keys, (name) => linkTo('keys', name)),
        !hasExactKeys && h('p.muted', '~ marks an estimate from samples, which may miss rarely used keys.'),
    ];
}

export function openUsage(element, signal) {
    const input = h('input.grow', {'aria-label': 'Prefix', placeholder: 'Prefix', spellcheck: 'false'});
    const [views, failure, content] = [h('div'), h('div', {role: 'alert'}), h('div.stack.usage')];
    let [prefix, controller] = ['', null];

    /** Shows a view until the function is called again. Measuring the space is too costly to poll. */
    async function show(name) {
        controller?.abort();
        controller = new AbortController();
        const limits = {signal: AbortSignal.any([signal, controller.signal]), deadlineMs: SCAN_DEADLINE_MS};
        const view = VIEWS[name];
        const request = {prefix: btoa(prefix), limit: ROWS, by: view.by};

        chosen = name;
        render(views, choice('View', Object.keys(VIEWS), name, show));
        render(failure);
        render(content, h('p.muted', 'Measuring…'));
        do {
            try {
                render(content, report(await call(view.path, request, limits), view));
                render(failure);
            } catch (error) {
                if (!isRemote(error)) throw error;
                render(content);
                render(failure, notice('warn', 'The usage cannot be loaded.', error.reason));
            }
            await pause(POLL_MS);
        } while (view.by && !limits.signal.aborted);
    }

    function go(wanted) {
        if (wanted === prefix) show(chosen);
        else location.assign(`#usage:${toUrl(wanted)}`);
    }

    function onsubmit(event) {
        event.preventDefault();
        go(parseKey(input.value));
    }

    element.append(
        heading('Usage', 'What fills the store, and what keeps this node busy.', views),
        h('form.bar', {onsubmit}, button('Up', () => go(prefix.replace(/(^\/)?[^/]*\/?$/, ''))), input,
            h('button', 'Show')),
        failure, content);
    return (argument) => {
        prefix = fromUrl(argument);
        input.value = showKey(prefix);
        show(chosen);
    };
}
