/*
 * monitor: asks the node how it is, for as long as the page is open and whichever screen is shown.
 */
import {call, isRemote, page, pause} from './api.js';
import {between, comebacks, hasRestarted, Reading} from './metrics.js';

const EVERY_MS = 1000;
const LIMITS = {deadlineMs: 4000};
const KEPT_MS = 15 * 60 * 1000;

const memberOf = ({ID, peerURLs, clientURLs = [], isLearner = false}) => ({
    id: ID,
    peerUrl: peerURLs[0],
    clientUrl: clientURLs.find((url) => /^https?:\/\//.test(url)),
    isLearner,
});

class Monitor extends EventTarget {
    /** As of the last answer: {self, leader, term, alarms, members, version, reading}. */
    node = null;
    /** Since when it does not answer; null while it does. */
    silentSinceMs = null;
    /** What metrics.between says of each interval; only timeMs where nothing is known. */
    samples = [];
    /** {timeMs, worker, away, samples} for a death, {timeMs, text} for anything else. */
    events = [];

    /** Calls draw now, if there is anything to draw, and after each look at the node. */
    subscribe(draw, signal) {
        this.addEventListener('look', () => this.node && draw(), {signal});
        if (this.node) draw();
    }

    async run() {
        for (;;) {
            const isRecent = ({timeMs}) => timeMs > Date.now() - KEPT_MS;

            try {
                await this.#look();
                this.silentSinceMs = null;
            } catch (error) {
                if (!isRemote(error)) reportError(error);
                this.silentSinceMs ??= Date.now();
                this.samples.push({timeMs: Date.now()});
            }
            this.samples = this.samples.filter(isRecent);
            this.events = this.events.filter(isRecent);
            this.dispatchEvent(new Event('look'));
            await pause(EVERY_MS);
        }
    }

    async #look() {
        const before = this.node;
        const [reading, status, {members = []}, version] = await Promise.all([
            page('/metrics', LIMITS).then((text) => new Reading(text, Date.now())),
            call('maintenance/status', {}, LIMITS),
            call('cluster/member/list', {}, LIMITS),
            page('/version', LIMITS).then(JSON.parse),
        ]);

        this.node = {
            self: status.header.member_id,
            leader: status.leader,
            term: status.raftTerm,
            alarms: status.errors ?? [],
            members: members.map(memberOf),
            version,
            reading,
        };
        if (before) this.#record(before, this.node);
    }

    #record(before, {reading, leader}) {
        const {timeMs} = reading;

        if (hasRestarted(before.reading, reading)) {
            this.samples.push({timeMs});
            this.events.push({timeMs, text: 'node restarted'});
            return;
        }
        const sample = between(before.reading, reading);

        this.samples.push(sample);
        /* Requests that waited for a worker may be answered only in the next interval. */
        for (const event of this.events) {
            if (event.timeMs === before.reading.timeMs) event.samples?.push(sample);
        }
        for (const comeback of comebacks(before.reading, reading)) {
            this.events.push({timeMs, ...comeback, samples: [sample]});
        }
        if (leader !== before.leader) {
            this.events.push({timeMs, text: leader ? `node ${leader} leads` : 'no leader'});
        }
    }
}

export const monitor = new Monitor();

/** A place in another member's console. */
export const consoleOf = (member, hash = location.hash) => `${member.clientUrl}/ui/${hash}`;
