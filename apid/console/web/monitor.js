/*
 * Polls the node's status and metrics while the page is open, regardless of the current screen.
 */
import {call, getText, isRemote, pause} from './api.js';
import {between, hasRestarted, Scrape, workerRestarts} from './metrics.js';

const POLL_MS = 1000;
const LIMITS = {deadlineMs: 4000};
const RETENTION_MS = 15 * 60 * 1000;

const memberOf = ({ID, name = '', peerURLs, clientURLs = [], isLearner = false}) => ({
    id: ID,
    name,
    peerUrl: peerURLs[0],
    clientUrl: clientURLs.find((url) => /^https?:\/\//.test(url)),
    isLearner,
});

class Monitor extends EventTarget {
    /** Result of the last poll: {self, leader, term, alarms, members, version, metrics}. */
    node = null;
    /** Time of the first failed poll, or null while the node is responding. */
    downSinceMs = null;
    /** The result of between() for each interval. A gap in the data has only timeMs. */
    samples = [];
    /** {timeMs, worker, downtime, samples} for a worker restart, {timeMs, text} otherwise. */
    events = [];

    /** Calls draw after each poll, and also immediately if data is already available. */
    subscribe(draw, signal) {
        this.addEventListener('poll', () => this.node && draw(), {signal});
        if (this.node) draw();
    }

    async run() {
        for (;;) {
            const isRecent = ({timeMs}) => timeMs > Date.now() - RETENTION_MS;

            try {
                await this.#poll();
                this.downSinceMs = null;
            } catch (error) {
                if (!isRemote(error)) reportError(error);
                this.downSinceMs ??= Date.now();
                this.samples.push({timeMs: Date.now()});
            }
            this.samples = this.samples.filter(isRecent);
            this.events = this.events.filter(isRecent);
            this.dispatchEvent(new Event('poll'));
            await pause(POLL_MS);
        }
    }

    async #poll() {
        const before = this.node;
        const [metrics, status, {members = []}, version] = await Promise.all([
            getText('/metrics', LIMITS).then((text) => new Scrape(text, Date.now())),
            call('maintenance/status', {}, LIMITS),
            call('cluster/member/list', {}, LIMITS),
            getText('/version', LIMITS).then(JSON.parse),
        ]);

        this.node = {
            self: status.header.member_id,
            leader: status.leader,
            term: status.raftTerm,
            alarms: status.errors ?? [],
            members: members.map(memberOf),
            version,
            metrics,
        };
        if (before) this.#record(before, this.node);
    }

    #record(before, {metrics, leader}) {
        const {timeMs} = metrics;

        if (hasRestarted(before.metrics, metrics)) {
            this.samples.push({timeMs});
            this.events.push({timeMs, text: 'node restarted'});
            return;
        }
        const sample = between(before.metrics, metrics);

        this.samples.push(sample);
        /* Requests delayed by a worker restart may complete only in the next interval. */
        for (const event of this.events) {
            if (event.timeMs === before.metrics.timeMs) event.samples?.push(sample);
        }
        for (const restart of workerRestarts(before.metrics, metrics)) {
            this.events.push({timeMs, ...restart, samples: [sample]});
        }
        if (leader !== before.leader) {
            this.events.push({timeMs, text: leader ? `node ${leader} elected` : 'no leader'});
        }
    }
}

export const monitor = new Monitor();

/** Returns the URL of a screen in another member's console. */
export const consoleOf = (member, hash = location.hash) => `${member.clientUrl}/ui/${hash}`;
