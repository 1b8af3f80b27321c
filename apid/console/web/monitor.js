/*
 * Polls the node's status and metrics while the page is open, regardless of the current screen.
 */
import {call, getText, isRemote, pause, ServerError} from './api.js';
import {Scrape} from './metrics.js';
import {session} from './session.js';

const POLL_MS = 1000;
const LIMITS = {deadlineMs: 4000};
/** A status of this age is no longer shown as current, even if no request has failed yet. */
const STALE_MS = 4000;

/** A member's report is missing if it is unreachable. Its numbers are then NaN, not 0. */
const memberOf = ({report, placement, ...member}, clientUrls) => ({
    id: member.ID,
    name: member.name ?? member.listed_name ?? '',
    peerUrl: member.peer_url,
    /* undefined until the URLs are loaded, and null for a member that has not published one */
    clientUrl: clientUrls.get(member.ID),
    isLearner: member.is_learner ?? false,
    reachability: member.reachability,
    nextStep: member.next_step,
    silentSeconds: member.has_been_heard ? (member.last_heard_ms ?? 0) / 1000 : NaN,
    version: report?.version,
    lag: report ? Number(report.lag ?? 0) : NaN,
    sizeBytes: report ? Number(report.size_bytes ?? 0) : NaN,
    problems: report?.problems ?? [],
    zone: placement?.zone ?? '',
    priority: placement ? placement.leader_priority ?? 0 : 1,
    /* the round-trip time in seconds, by the id of the peer */
    roundTrips: new Map(report?.round_trips?.map(({to, time_us: us}) => [to, (us ?? 0) / 1e6])),
});

const healthOf = (health) => ({
    state: health.state,
    reasons: health.reasons ?? [],
    slow: (health.slow ?? []).map(({message}) => message),
    voters: health.voters ?? 0,
    healthyVoters: health.voters_healthy ?? 0,
    tolerance: health.failure_tolerance ?? 0,
    notes: health.notes ?? [],
    zones: (health.zones ?? []).map((zone) => ({
        name: zone.name,
        members: zone.members ?? 0,
        voters: zone.voters ?? 0,
        healthyVoters: zone.voters_healthy ?? 0,
        survivesLoss: zone.survives_loss ?? false,
    })),
});

class Monitor extends EventTarget {
    #clientUrls = new Map();
    #loadingUrls = null;
    #hasFailed = false;

    /** Result of the last poll: {self, state, leader, term, health, members, version, metrics}. */
    node = null;
    /** Time of the last successful poll, or else the time at which the page was opened. */
    respondedMs = Date.now();
    /** The node's error message if it rejected the last poll, or null. */
    failure = null;

    get #isOverdue() {
        return this.#hasFailed || Date.now() - this.respondedMs > STALE_MS;
    }

    /** True while the first poll is in progress. */
    get isLoading() {
        return !this.node && !this.#isOverdue;
    }

    /** True if `node` describes the present. If not, it must not be shown as current. */
    get isCurrent() {
        return this.node !== null && !this.#isOverdue;
    }

    /** Calls draw after each poll, and also immediately if data is already available. */
    subscribe(draw, signal) {
        this.addEventListener('poll', () => this.node && draw(), {signal});
        if (this.node) draw();
    }

    async run() {
        const announce = () => this.dispatchEvent(new Event('poll'));

        /* A poll can hang or wait for a login, and a browser suspends the timers of a hidden tab. */
        setInterval(() => this.#isOverdue && announce(), POLL_MS / 2);
        document.addEventListener('visibilitychange', announce);
        session.addEventListener('login', () => {
            /* The first poll has waited for the user, not for the node. */
            if (!this.node) this.respondedMs = Date.now();
            announce();
        });
        for (;;) {
            try {
                await this.#poll();
                this.respondedMs = Date.now();
                this.#hasFailed = false;
                this.failure = null;
            } catch (error) {
                if (!isRemote(error)) reportError(error);
                this.#hasFailed = true;
                this.failure = error instanceof ServerError ? error.message : null;
            }
            announce();
            await pause(POLL_MS);
        }
    }

    async #loadClientUrls() {
        try {
            const {members = []} = await call('cluster/member/list', {}, LIMITS);

            this.#clientUrls = new Map(members.map(({ID, clientURLs = []}) =>
                [ID, clientURLs.find((url) => /^https?:\/\//.test(url)) ?? null]));
        } catch (error) {
            /* Keep the known URLs. The cluster's status explains why the node cannot list them. */
            if (!isRemote(error)) reportError(error);
        } finally {
            this.#loadingUrls = null;
        }
    }

    async #poll() {
        const urls = this.#loadingUrls ??= this.#loadClientUrls();
        const [metrics, {node, health, members = [], options}, version] = await Promise.all([
            getText('/metrics', LIMITS).then((text) => new Scrape(text, Date.now())),
            call('admin/status', {}, LIMITS),
            getText('/version', LIMITS).then(JSON.parse),
        ]);

        /* A node that knows no members yet does not list them until it has a leader. */
        if (members.length > 0) await urls;
        this.node = {
            self: node.ID,
            state: node.state,
            leader: node.leader,
            term: node.term,
            /* The node lists its options only for a user with full access. */
            isRoot: options !== undefined,
            difference: node.standby?.difference,
            health: healthOf(health),
            members: members.map((member) => memberOf(member, this.#clientUrls)),
            version,
            metrics,
        };
    }
}

export const monitor = new Monitor();

/** Returns what follows the word "node" in a text. Like ms_member_describe() on the server. */
export function nameOf(id) {
    const {members = []} = monitor.node ?? {};
    const {name} = members.find((member) => member.id === id) ?? {};

    if (!name || name === 'default' || name === `node${id}`) return id;
    const isAmbiguous = members.some((other) => other.id !== id &&
        [other.name, other.id, BigInt(other.id).toString(16)].includes(name));

    if (!isAmbiguous && /^[!-~]{1,63}$/.test(name)) return name;
    return `${name.slice(0, 37).replace(/\p{C}/gu, '?')} (id ${id})`;
}

/** Returns the URL of the current screen in another member's console. */
export const consoleOf = (member) => `${member.clientUrl}/ui/${location.hash}`;
