/*
 * metrics: reads /metrics, and tells what happened between two readings. Pure.
 */

export const WORKERS = ['apid', 'raftd', 'storaged'];

const WRITES = ['put', 'delete', 'txn'];
const READS = ['get', 'list'];

/** One scrape. Names are without the prefix "metastore_". */
export class Reading {
    #series = new Map();

    constructor(text, timeMs) {
        const lines = text.matchAll(/^(?:metastore_)?(\w+)(\{.*\})? (\S+)$/gm);

        this.timeMs = timeMs;
        for (const [, name, inBraces = '', value] of lines) {
            const labels = [...inBraces.matchAll(/(\w+)="(.*?)"/g)].map((match) => match.slice(1));

            if (!this.#series.has(name)) this.#series.set(name, []);
            this.#series.get(name).push({...Object.fromEntries(labels), value: Number(value)});
        }
    }

    /** The series of a name, each as its labels and value. */
    all(name, where = () => true) {
        return (this.#series.get(name) ?? []).filter(where);
    }

    sum(name, where) {
        return this.all(name, where).reduce((sum, {value}) => sum + value, 0);
    }

    worker(name) {
        const where = ({worker}) => worker === name;

        return {
            restarts: this.sum('worker_restarts_total', where),
            downtime: this.sum('worker_downtime_seconds_total', where),
        };
    }
}

/** What a histogram gained, as ascending [bound, observations up to it]. */
function gained(before, after, name, where) {
    const buckets = new Map();

    for (const [reading, sign] of [[after, 1], [before, -1]]) {
        for (const {le, value} of reading.all(`${name}_bucket`, where)) {
            const bound = le === '+Inf' ? Infinity : Number(le);

            buckets.set(bound, (buckets.get(bound) ?? 0) + sign * value);
        }
    }
    return [...buckets];
}

/** As Prometheus estimates it: linear within a bucket. NaN: nothing was observed. */
function quantile(buckets, share) {
    const rank = share * buckets.at(-1)[1];
    const at = buckets.findIndex(([, count]) => count >= rank);
    const [high, upToHigh] = buckets[at];
    const [low, upToLow] = buckets[at - 1] ?? [0, 0];

    return high === Infinity ? low : low + (high - low) * (rank - upToLow) / (upToHigh - upToLow);
}

/** Counters outlive workers, and begin anew only with the node. */
export const hasRestarted = (before, after) =>
    ['http_requests_total', 'wal_syncs_total', 'worker_restarts_total']
        .some((name) => after.sum(name) < before.sum(name));

/** Rates per second, and times in seconds. */
export function between(before, after) {
    const seconds = (after.timeMs - before.timeMs) / 1000;
    const on = (routes) => ({route}) => routes.includes(route);
    const answers = (where) =>
        after.sum('http_requests_total', where) - before.sum('http_requests_total', where);
    const times = (routes) => gained(before, after, 'http_request_duration_seconds', on(routes));
    const syncs = gained(before, after, 'wal_sync_duration_seconds');
    const failures = answers(({route, code}) => route !== 'health' && code >= 500);

    return {
        timeMs: after.timeMs,
        writes: answers(on(WRITES)) / seconds,
        reads: answers(on(READS)) / seconds,
        failures,
        failed: failures / seconds,
        /* An absent key, or a condition that does not hold, is an answer and no error. */
        refused: answers(({code}) => /^4(?!04|12)/.test(code)) / seconds,
        writeMedian: quantile(times(WRITES), 0.5),
        write99: quantile(times(WRITES), 0.99),
        read99: quantile(times(READS), 0.99),
        slowest: quantile(times([...WRITES, ...READS]), 1),
        syncMedian: quantile(syncs, 0.5),
        sync99: quantile(syncs, 0.99),
    };
}

/** The workers that came back between two readings, and for how many seconds they were away. */
export const comebacks = (before, after) => WORKERS
    .map((worker) =>
        ({worker, away: after.worker(worker).downtime - before.worker(worker).downtime}))
    .filter(({away}) => away > 0);
