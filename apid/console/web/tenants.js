/*
 * The Tenants screen: each tenant's size against its quota, and its load on this node.
 */
import {call, isRemote, pause} from './api.js';
import {toUrl} from './bytes.js';
import {h, render, svg} from './dom.js';
import {count, latency, size} from './format.js';
import {badge, heading, notice, pageStart, pager, table} from './widgets.js';

const ROWS = 50;
const POLL_MS = 3000;
const COLUMNS = ['Tenant', 'Quota used', 'Size', 'Keys', 'Leases', 'Watches', 'Requests/s', 'Delayed', 'Rejected'];

/** @typedef {Record<string, string>} Tenant A row of the response, in which zeros are missing. */
/** @typedef {{tenants: Tenant[], timeMs: number}} Sample */

/** @type {(tenant: Tenant, field: string) => number} */
const numberOf = (tenant, field) => Number(tenant[field] ?? 0);

/** @type {(tenant: Tenant) => number} The share of the quota that is fullest. */
const fullness = (tenant) => Math.max(...[['size_bytes', 'bytes'], ['keys', 'keys'], ['leases', 'leases']]
    .map(([used, quota]) => numberOf(tenant, used) / numberOf(tenant, `quota_${quota}`)));

/** @type {(tenant: Tenant, now: Sample, before?: Sample) => unknown[]} */
function cellsOf(tenant, now, before) {
    const earlier = before?.tenants.find(({name}) => name === tenant.name);
    const requests = earlier ? numberOf(tenant, 'requests') - numberOf(earlier, 'requests') : -1;
    const percent = 100 * fullness(tenant);

    return [
        [h('a', {href: `#usage:${toUrl(atob(tenant.prefix))}`}, tenant.name), ' ',
            tenant.state !== 'ACTIVE' && badge(tenant.state.toLowerCase(), 'warn')],
        h('div.share',
            svg('svg', {viewBox: '0 0 100 1', preserveAspectRatio: 'none', 'aria-hidden': true},
                svg('rect', {class: percent < 90 ? 'accent' : 'bad', width: percent, height: 1})),
            h('span', `${Math.floor(percent)}%`)),
        `${size(numberOf(tenant, 'size_bytes'))} of ${size(numberOf(tenant, 'quota_bytes'))}`,
        ...['keys', 'leases'].map((field) =>
            `${count(numberOf(tenant, field))} of ${count(numberOf(tenant, `quota_${field}`))}`),
        count(numberOf(tenant, 'watches')),
        /* The counter starts again with the node. */
        count(before && requests >= 0 ? 1000 * requests / (now.timeMs - before.timeMs) : null),
        tenant.delayed_ms ? latency(numberOf(tenant, 'delayed_ms') / 1000) : '0',
        count(numberOf(tenant, 'rejected')),
    ];
}

/**
 * Shows the screen in `element` until `signal` aborts.
 * @param {HTMLElement} element
 * @param {AbortSignal} signal
 */
export function openTenants(element, signal) {
    const content = h('div.stack');
    let start = 0;

    /** @type {(now: Sample, before?: Sample) => void} */
    function draw(now, before) {
        const total = now.tenants.length;
        /** @type {(wanted: number) => void} */
        const go = (wanted) => {
            start = wanted;
            draw(now, before);
        };

        start = pageStart(start, ROWS, total);
        render(content, total === 0
            ? h('p.card.muted', 'There are no tenants that you may see. ', h('code', 'metastorectl tenant add'),
                ' creates one.')
            : h('div.card',
                table(COLUMNS, now.tenants.slice(start, start + ROWS).map((each) => cellsOf(each, now, before))),
                pager('tenants', {start, perPage: ROWS, total}, go)));
    }

    async function poll() {
        /** @type {Sample | undefined} */
        let before;

        while (!signal.aborted) {
            try {
                /** @type {{tenants?: Tenant[]}} */
                const {tenants = []} = await call('admin/tenants', {}, {signal});
                const now = {tenants: tenants.sort((a, b) => fullness(b) - fullness(a)), timeMs: performance.now()};

                draw(now, before);
                before = now;
            } catch (error) {
                if (!isRemote(error)) throw error;
                render(content, notice('warn', 'The tenants cannot be loaded.',
                    /** @type {{reason: string}} */ (error).reason));
            }
            await pause(POLL_MS);
        }
    }

    element.append(
        heading('Tenants', 'The fullest come first. The last four columns describe this node since it started.'),
        content);
    poll();
}
