/*
 * api: the one door to the node: the public API of the origin that served the page.
 */

/** Longer than a node takes by default to say that a deadline has passed. */
const DEADLINE_MS = 15000;

/** The node said no. */
export class Refusal extends Error {
    constructor(text) {
        super(`The node says: ${text.replace(/^etcdserver: (mvcc: )?/, '')}.`);
        this.isCompacted = text.includes('compacted');
    }
}

/** The node said nothing, or stopped halfway. */
export class Silence extends Error {
    constructor(cause) {
        super('The node does not answer. A change that was under way may have been made.', {cause});
    }
}

/** Whether the node or the network is at fault, and not this page. */
export const isRemote = (error) => error instanceof Refusal || error instanceof Silence;

export const isAbort = (error) => error.name === 'AbortError';

export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function lost(error) {
    throw isAbort(error) ? error : new Silence(error);
}

async function send(path, options) {
    /* Relative, so that a proxy may put the node below a path. */
    const response = await fetch(`..${path}`, {cache: 'no-store', ...options}).catch(lost);

    if (response.ok) return response;
    if (response.status === 413) throw new Refusal('this is larger than it accepts');
    throw new Refusal((await response.json().catch(lost)).error);
}

const post = (path, messages, signal) => send(`/v3/${path}`, {
    method: 'POST',
    headers: {'Content-Type': 'application/json'},
    body: messages.map((message) => JSON.stringify(message)).join('\n'),
    signal,
});

function bounded({signal, deadlineMs = DEADLINE_MS} = {}) {
    const deadline = AbortSignal.timeout(deadlineMs);

    return signal ? AbortSignal.any([signal, deadline]) : deadline;
}

/** The text of one of the node's own pages. limits: {signal, deadlineMs}. */
export async function page(path, limits) {
    return (await send(path, {signal: bounded(limits)})).text().catch(lost);
}

/** A call of the v3 API. Its answers leave out what is zero, and have numbers as strings. */
export async function call(path, message = {}, limits = {}) {
    return (await post(path, [message], bounded(limits))).json().catch(lost);
}

/** The answers of a call that has no end of its own. Leaving the loop ends it. */
export async function* stream(path, messages, signal) {
    const left = new AbortController();
    const response = await post(path, messages, AbortSignal.any([signal, left.signal]));
    const reader = response.body.getReader();
    const decoder = new TextDecoder();
    let begun = '';

    try {
        for (;;) {
            const {value, done} = await reader.read().catch(lost);

            if (done) throw new Silence();
            const lines = decoder.decode(value, {stream: true}).split('\n');

            lines[0] = begun + lines[0];
            begun = lines.pop();
            for (const line of lines) {
                const {result, error} = JSON.parse(line);

                if (error) throw new Refusal(error.message);
                yield result;
            }
        }
    } finally {
        left.abort();
    }
}
