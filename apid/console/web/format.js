/*
 * Formats numbers for display. Unknown values (NaN, undefined) are shown as a dash.
 */

const whole = new Intl.NumberFormat('en', {maximumFractionDigits: 0});
const rough = new Intl.NumberFormat('en', {maximumSignificantDigits: 3});
const short = new Intl.NumberFormat('en', {notation: 'compact'});

const orDash = (format) => (number) => Number.isFinite(number) ? format(number) : '–';

/** Returns a formatter that picks the largest unit not exceeding the number. Units must ascend. */
const inUnits = (units) => orDash((number) => {
    const all = Object.entries(units);
    const [name, factor] = all.findLast(([, each]) => number >= each) ?? all[0];

    return `${rough.format(number / factor)} ${name}`;
});

export const count = orDash(whole.format);
export const brief = orDash(short.format);
export const size = inUnits({B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40});
export const latency = inUnits({µs: 1e-6, ms: 1e-3, s: 1});
export const clock = (timeMs) => new Date(timeMs).toLocaleTimeString('en-GB');

/** Formats a time in the browser's time zone, as in "2026-12-26 10:04:00.123 +01:00". */
export function dateAndTime(timeMs) {
    const offset = -new Date(timeMs).getTimezoneOffset();
    const iso = (ms) => new Date(ms).toISOString();
    const zone = (offset < 0 ? '-' : '+') + iso(Math.abs(offset) * 60000).slice(11, 16);

    return `${iso(timeMs + offset * 60000).slice(0, -1).replace('T', ' ')} ${offset ? zone : 'UTC'}`;
}

/** Like dateAndTime(), for a Unix time that is only known to the second. */
export const dateAndSecond = (timeS) => dateAndTime(timeS * 1000).replace('.000', '');

/** Makes a sentence of a message from the node. Names of programs keep their case. */
export const sentence = (text) =>
    `${text.replace(/^(?!apid|raftd|storaged|metastore)./, (letter) => letter.toUpperCase())}.`;

/** Formats a lease ID, given in decimal, as etcdctl does. IDs are signed and have 64 bits. */
export function leaseName(id) {
    const number = BigInt(id);

    return number < 0
        ? `-${(-number).toString(16).padStart(15, '0')}` : number.toString(16).padStart(16, '0');
}

/** The inverse of leaseName(). Also accepts the unsigned form. Returns null for other text. */
export function parseLease(name) {
    const [, sign, digits] = name.match(/^(-?)(?:0x)?([0-9a-f]{1,16})$/i) ?? [];

    return digits ? `${BigInt.asIntN(64, BigInt(`0x${digits}`) * (sign ? -1n : 1n))}` : null;
}

export const plural = (number, one, many = `${one}s`) =>
    `${count(number)} ${number === 1 ? one : many}`;

export const duration = orDash((seconds) => {
    const [s, min, h, d] = [1, 60, 3600, 86400].map((unit) => Math.floor(seconds / unit));

    if (d > 0) return `${d} d ${h % 24} h`;
    if (h > 0) return `${h} h ${min % 60} min`;
    return min > 0 ? `${min} min ${s % 60} s` : `${Math.max(s, 0)} s`;
});
