/*
 * HTTP access to the node. All requests go to the public API of the origin that served the page.
 */

/** Longer than the node's default request timeout, so that the node's own error arrives first. */
const DEADLINE_MS = 15000;

/** The node responded with an error. */
export class ServerError extends Error {
    constructor(text) {
        super(`Server error: ${text.replace(/^etcdserver: (mvcc: )?/, '')}.`);
        this.isCompacted = text.includes('compacted');
    }
}

/** The node did not respond, or the response was cut off. */
export class NetworkError extends Error {
    constructor(cause) {
        super('The node is not responding. A pending change may have been applied.', {cause});
    }
}

/** Returns true if the error was caused by the node or the network, not by this page. */
export const isRemote = (error) => error instanceof ServerError || error instanceof NetworkError;

export const isAbort = (error) => error.name === 'AbortError';

export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function rethrow(error) {
    throw isAbort(error) ? error : new NetworkError(error);
}

async function send(path, options) {
    /* Use a relative URL, so that a proxy can serve the node under a path prefix. */
    const response = await fetch(`..${path}`, {cache: 'no-store', ...options}).catch(rethrow);

    if (response.ok) return response;
    if (response.status === 413) throw new ServerError('the request is too large');
    throw new ServerError((await response.json().catch(rethrow)).error);
}

const post = (path, messages, signal) => send(`/v3/${path}`, {
    method: 'POST',
    headers: {'Content-Type': 'application/json'},
    body: messages.map((message) => JSON.stringify(message)).join('\n'),
    signal,
});

function withDeadline({signal, deadlineMs = DEADLINE_MS} = {}) {
    const deadline = AbortSignal.timeout(deadlineMs);

    return signal ? AbortSignal.any([signal, deadline]) : deadline;
}

/** Fetches a text endpoint such as /metrics. limits is {signal, deadlineMs}. */
export async function getText(path, limits) {
    return (await send(path, {signal: withDeadline(limits)})).text().catch(rethrow);
}

/** Calls the v3 API. Responses omit zero values and encode numbers as strings. */
export async function call(path, message = {}, limits = {}) {
    return (await post(path, [message], withDeadline(limits))).json().catch(rethrow);
}

/** Yields the responses of a streaming call. Leaving the loop cancels the call. */
export async function* stream(path, messages, signal) {
    const cancel = new AbortController();
    const response = await post(path, messages, AbortSignal.any([signal, cancel.signal]));
    const reader = response.body.getReader();
    const decoder = new TextDecoder();
    let partial = '';

    try {
        for (;;) {
            const {value, done} = await reader.read().catch(rethrow);

            if (done) throw new NetworkError();
            const lines = decoder.decode(value, {stream: true}).split('\n');

            lines[0] = partial + lines[0];
            partial = lines.pop();
            for (const line of lines) {
                const {result, error} = JSON.parse(line);

                if (error) throw new ServerError(error.message);
                yield result;
            }
        }
    } finally {
        cancel.abort();
    }
}
