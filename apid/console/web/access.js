/*
 * Tracks which keys the logged-in user may read. The node rejects a read or a watch that includes
 * any other key, so the Keys screen requests only these ranges.
 *
 * A range is {key, end}, where end is excluded and MIN_KEY means "no upper bound".
 */
import {call, isRemote, pause} from './api.js';
import {session} from './session.js';

const POLL_MS = 10000;
const LIMITS = {deadlineMs: 4000};

/** The smallest possible key. As a range end, it means "no upper bound". */
export const MIN_KEY = '\0';
export const ROOT = 'root';
const EVERYTHING = [{key: MIN_KEY, end: MIN_KEY}];

export function prefixEnd(prefix) {
    const stem = prefix.replace(/\xff+$/, '');

    return stem ? stem.slice(0, -1) + String.fromCharCode(stem.at(-1).charCodeAt(0) + 1) : MIN_KEY;
}

const isBefore = (key, end) => end === MIN_KEY || key < end;
const endsEarlier = (end, other) => end !== MIN_KEY && isBefore(end, other);

/** Returns the parts of the ranges that lie between from and end. */
export const clip = (ranges, from, end) => ranges
    .map((range) => ({
        key: range.key > from ? range.key : from,
        end: endsEarlier(range.end, end) ? range.end : end,
    }))
    .filter((range) => isBefore(range.key, range.end));

/** Returns the sorted, disjoint ranges that the permissions allow to be read. */
function readableRanges(permissions) {
    const ranges = permissions.filter(({type}) => type !== 'WRITE')
        .map(({key, end}) => ({key: key || MIN_KEY, end: end || key + MIN_KEY}))
        .sort((a, b) => (a.key > b.key) - (a.key < b.key));
    const merged = [];

    for (const range of ranges) {
        const last = merged.at(-1);

        if (!last || endsEarlier(last.end, range.key) && range.key !== MIN_KEY) merged.push(range);
        else if (endsEarlier(last.end, range.end)) last.end = range.end;
    }
    return merged;
}

export const rolesOf = async (name, limits) =>
    (await call('auth/user/get', {name}, limits)).roles ?? [];

/** Returns a role's permissions as {type, key, end}. end is '' for a single key. */
export async function permissionsOf(role, limits) {
    const {perm = []} = await call('auth/role/get', {role}, limits);

    return perm.map(({permType = 'READ', key = '', range_end: end = ''}) =>
        ({type: permType, key: atob(key), end: atob(end)}));
}

async function fetchRanges() {
    if (session.user === null) return EVERYTHING;
    const {enabled} = await call('auth/status', {}, LIMITS);

    if (!enabled) {
        session.end();
        return EVERYTHING;
    }
    const roles = await rolesOf(session.user, LIMITS);

    if (roles.includes(ROOT)) return EVERYTHING;
    const permissions = await Promise.all(roles.map((role) => permissionsOf(role, LIMITS)));

    return readableRanges(permissions.flat());
}

/** Sends a 'change' event when the readable ranges change. */
class Access extends EventTarget {
    #ranges = EVERYTHING;
    #firstLoad = null;
    #loading = null;

    /** True if the user is known to be unable to read some keys. */
    get isLimited() {
        return JSON.stringify(this.#ranges) !== JSON.stringify(EVERYTHING);
    }

    /** Returns the readable ranges. If they are unknown, returns one range with all keys. */
    async readable() {
        await this.#firstLoad;
        return this.#ranges;
    }

    /** Returns the readable ranges among the keys that have a prefix. */
    async readableWith(prefix) {
        return clip(await this.readable(), prefix || MIN_KEY, prefixEnd(prefix));
    }

    async run() {
        session.addEventListener('login', () => this.#firstLoad = this.#refresh());
        session.addEventListener('denied', () => this.#refresh());
        this.#firstLoad = this.#refresh();
        for (;;) {
            await pause(POLL_MS);
            if (!document.hidden) await this.#refresh();
        }
    }

    #refresh() {
        return this.#loading ??= this.#load().finally(() => this.#loading = null);
    }

    async #load() {
        try {
            const ranges = await fetchRanges();

            if (JSON.stringify(ranges) === JSON.stringify(this.#ranges)) return;
            this.#ranges = ranges;
            this.dispatchEvent(new Event('change'));
        } catch (error) {
            /* Keep the known ranges. The page's banner reports a node that cannot respond. */
            if (!isRemote(error)) reportError(error);
        }
    }
}

export const access = new Access();
