/*
 * Turns the response of /v3/admin/timeline into series and events. Uses no I/O or DOM.
 */
import {WORKERS} from './metrics.js';

/** MS_TIMELINE_PERIOD_MS in common/status/timeline.h. */
export const PERIOD_MS = 10000;

/** Rates are per second. Latencies are in seconds, and NaN if nothing was measured. */
function sampleOf(raw) {
    const rate = (number = 0) => 1000 * number / (raw.duration_ms ?? 1);

    return {
        raw,
        timeMs: Number(raw.time_ms),
        writes: rate(raw.writes),
        reads: rate(raw.reads),
        failed: rate(raw.failed),
        rejected: rate(raw.rejected),
        writeMedian: raw.write_p50_us / 1e6,
        write99: raw.write_p99_us / 1e6,
        read99: raw.read_p99_us / 1e6,
        syncMedian: raw.fsync_p50_us / 1e6,
        sync99: raw.fsync_p99_us / 1e6,
    };
}

/** Returns a Map from each member's id to its samples, oldest first. */
export const seriesOf = ({samples = []}) =>
    Map.groupBy(samples.map(sampleOf).sort((a, b) => a.timeMs - b.timeMs), ({raw}) => raw.member);

/** Returns the elections that a member has won, according to this node's event history. */
export const electionsOf = (history, id) => history
    .filter(({kind, member, message}) => kind === 'election' && member === id && / was elected /.test(message))
    .map((event) => ({timeMs: Number(event.time_ms), text: 'elected', times: Number(event.count)}));

/**
 * Returns {timeMs, worker, downtime, samples} for each worker restart, and {timeMs, text} for others.
 * A sample shows only the election that lasted until its end, but this node may have missed that.
 */
export const eventsOf = (samples, elections) => elections.concat(sampledEventsOf(samples).filter((event) =>
    event.text !== 'elected' || elections.every(({timeMs}) => Math.abs(timeMs - event.timeMs) > PERIOD_MS)));

const sampledEventsOf = (samples) => samples.flatMap(({timeMs, raw}, i) => [
    ...['started', 'elected']
        .filter((text) => raw[`${text}_s`] && raw[`${text}_s`] !== samples[i - 1]?.raw[`${text}_s`])
        .map((text) => ({timeMs: 1000 * raw[`${text}_s`], text})),
    /* Requests delayed by a worker restart may complete only in the next period. */
    ...WORKERS.filter((worker) => raw[`${worker}_down_us`]).map((worker) =>
        ({timeMs, worker, downtime: raw[`${worker}_down_us`] / 1e6, samples: samples.slice(i, i + 2)})),
]);
