/*
 * Parses /metrics. Uses no I/O or DOM.
 */

export const WORKERS = ['apid', 'raftd', 'storaged'];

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
