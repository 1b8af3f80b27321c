/*
 * The card on the Users screen that lists which clients use which CA.
 */
import {showKey} from './bytes.js';
import {h} from './dom.js';
import {count, dateAndSecond, duration} from './format.js';
import {card, table} from './widgets.js';

const ROWS_PER_CA = 50;

/** @typedef {Record<string, string>} Use A row of the response, in which zeros are missing. */

/** @type {(digest: string) => string} Formats a digest as OpenSSL does. */
const fingerprintOf = (digest) => [...atob(digest)]
    .map((byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join(':').toUpperCase();

/** @type {(uses: Use[]) => unknown[]} Returns the row of one client, which several API workers may list. */
function rowOf(uses) {
    const [{name = '', host = 'unix'}] = uses;
    const connections = uses.reduce((sum, use) => sum + Number(use.connections ?? 0), 0);

    return [h('bdi', `${showKey(atob(name))}@${host}`), count(connections),
        connections > 0 ? 'now' : dateAndSecond(Math.max(...uses.map((use) => Number(use.last_seen_s))))];
}

/**
 * Returns the card for a response of admin/clients, or false if no client has used a certificate.
 * @param {{clients?: Use[], period_ms?: string, is_incomplete?: boolean}} response
 */
export function certificatesCard({clients = [], period_ms: periodMs = '0', is_incomplete: isIncomplete}) {
    return clients.length > 0 && card('Client certificates', null,
        h('p.muted', `Used on this node in the last ${duration(Number(periodMs) / 1000)}. `,
            isIncomplete && 'The node has seen too many clients, and has forgotten some. ',
            h('code', 'metastorectl clients'), ' lists all of them, on all members.'),
        [...Map.groupBy(clients, (use) => use.ca_sha256)].map(([digest, uses]) => {
            const byClient = [...Map.groupBy(uses, ({name, host}) => `${name} ${host}`).values()];

            return [
                h('p', h('strong', 'CA ', h('bdi', showKey(atob(uses[0].ca ?? '')))), ' ',
                    h('span.mono.muted', `SHA-256 ${fingerprintOf(digest)}`)),
                table(['Client', 'Connections', 'Last seen'], byClient.slice(0, ROWS_PER_CA).map(rowOf)),
                byClient.length > ROWS_PER_CA && h('p.muted', `and ${count(byClient.length - ROWS_PER_CA)} more`),
            ];
        }));
}
