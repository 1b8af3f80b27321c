/*
 * Parses /metrics and computes rates and quantiles between two scrapes. Uses no I/O or DOM.
 */

export const WORKERS = ['apid', 'raftd', 'storaged'];

const WRITES = ['put', 'delete', 'txn'];
const READS = ['get', 'list'];

/** One scrape of /metrics. Metric names omit the prefix "metastore_". */
export class Scrape {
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

    /** Returns the matching series of a metric, each as an object with its labels and value. */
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

/** Returns a histogram's increase between two scrapes, as ascending [bound, cumulative count]. */
function increase(before, after, name, where) {
    const buckets = new Map();

    for (const [scrape, sign] of [[after, 1], [before, -1]]) {
        for (const {le, value} of scrape.all(`${name}_bucket`, where)) {
            const bound = le === '+Inf' ? Infinity : Number(le);

            buckets.set(bound, (buckets.get(bound) ?? 0) + sign * value);
        }
    }
    return [...buckets];
}

/**
 * Estimates a quantile by linear interpolation, like Prometheus. Returns NaN if there is no data.
 */
function quantile(buckets, share) {
    const rank = share * buckets.at(-1)[1];
    const at = buckets.findIndex(([, count]) => count >= rank);
    const [high, upToHigh] = buckets[at];
    const [low, upToLow] = buckets[at - 1] ?? [0, 0];

    return high === Infinity ? low : low + (high - low) * (rank - upToLow) / (upToHigh - upToLow);
}

/** Detects a node restart. Counters survive worker restarts and reset only with the node. */
export const hasRestarted = (before, after) =>
    ['http_requests_total', 'wal_syncs_total', 'worker_restarts_total']
        .some((name) => after.sum(name) < before.sum(name));

/** Returns the rates (per second) and latencies (in seconds) between two scrapes. */
export function between(before, after) {
    const seconds = (after.timeMs - before.timeMs) / 1000;
    const on = (routes) => ({route}) => routes.includes(route);
    const responses = (where) =>
        after.sum('http_requests_total', where) - before.sum('http_requests_total', where);
    const times = (routes) => increase(before, after, 'http_request_duration_seconds', on(routes));
    const syncs = increase(before, after, 'etcd_disk_wal_fsync_duration_seconds');
    const failures = responses(({route, code}) => route !== 'health' && code >= 500);

    return {
        timeMs: after.timeMs,
        writes: responses(on(WRITES)) / seconds,
        reads: responses(on(READS)) / seconds,
        failures,
        failed: failures / seconds,
        /* 404 (key not found) and 412 (condition false) are normal results, not errors. */
        rejected: responses(({code}) => /^4(?!04|12)/.test(code)) / seconds,
        writeMedian: quantile(times(WRITES), 0.5),
        write99: quantile(times(WRITES), 0.99),
        read99: quantile(times(READS), 0.99),
        slowest: quantile(times([...WRITES, ...READS]), 1),
        syncMedian: quantile(syncs, 0.5),
        sync99: quantile(syncs, 0.99),
    };
}

/** Returns the workers that restarted between two scrapes, with their downtime in seconds. */
export const workerRestarts = (before, after) => WORKERS
    .map((worker) =>
        ({worker, downtime: after.worker(worker).downtime - before.worker(worker).downtime}))
    .filter(({downtime}) => downtime > 0);
