/*
 * HTTP access to the node. All requests go to the public API of the origin that served the page.
 *
 * If the node requires a login, a request waits, and is sent again if the same user logs in.
 */
import {fromText} from './bytes.js';
import {session} from './session.js';

/** Longer than the node's default request timeout, so that the node's own error arrives first. */
const DEADLINE_MS = 15000;

/** How the errors begin that the console acts on. Nothing else may decide by an error's text. */
const KINDS = Object.entries({
    compacted: ['required revision has been compacted'],
    denied: ['permission denied'],
    exists: ['user name already exists', 'role name already exists'],
    invalidToken: ['invalid auth token'],
    noCredentials: ['user name is empty'],
    noLease: ['requested lease not found'],
    noQuorum: ['no leader', 'request timed out'],
    wrongPassword: ['authentication failed'],
});

/** @type {(text: string) => string} */
const withoutSender = (text) => text.replace(/^etcdserver: (mvcc: )?/, '');

/** @type {(text: string) => string | undefined} */
const kindOf = (text) =>
    KINDS.find(([, starts]) => starts.some((start) => withoutSender(text).startsWith(start)))?.[0];

/** The node responded with an error. Its `kind` is one of KINDS, or undefined. */
export class ServerError extends Error {
    constructor(text) {
        super(`Server error: ${withoutSender(text)}.`);
        this.kind = kindOf(text);
    }

    /** The message for a failed read. */
    get reason() {
        return this.message;
    }
}

/** The user lacks a permission. The message names what the call at path requires. */
class DeniedError extends ServerError {
    isDenied = true;

    constructor(path) {
        const who = session.token ? `The user ${session.user}` : 'Your user';
        const lack = {
            'kv/range': 'may not read this data',
            'watch': 'may not read this data',
            'kv/txn': 'needs read and write permission for this key and the other keys of its lease',
            'admin/du': 'may not read all keys with this prefix. Enter a longer prefix',
            'lease/timetolive': 'may not read all keys of this lease',
            'lease/revoke': 'may not write all keys of this lease',
        }[path] ?? 'needs the root role for this';

        super('permission denied');
        this.message = `Permission denied. ${who} ${lack}.`;
    }
}

/** The node rejected the token, or requires one. */
class TokenError extends ServerError {}

function errorOf(text, path, token) {
    if (kindOf(text) === 'denied') {
        session.dispatchEvent(new Event('denied'));
        return new DeniedError(path);
    }
    const needsLogin = kindOf(text) === (token ? 'invalidToken' : 'noCredentials');

    return needsLogin ? new TokenError(text) : new ServerError(text);
}

/** The node did not respond, or the response was cut off. */
export class NetworkError extends Error {
    /** The message for a failed read. */
    reason = 'The node is not responding.';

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

async function send(path, options, toError = (text) => new ServerError(text)) {
    /* Use a relative URL, so that a proxy can serve the node under a path prefix. */
    const response = await fetch(`..${path}`, {cache: 'no-store', ...options}).catch(rethrow);

    if (response.ok) return response;
    if (response.status === 413) throw new ServerError('the request is too large');
    const {error} = await response.json().catch(rethrow);

    throw response.status === 401 ? new TokenError(error) : toError(error);
}

const post = (path, messages, token, signal, scheme = 'Bearer') => send(`/v3/${path}`, {
    method: 'POST',
    headers: {
        'Content-Type': 'application/json',
        'hasleader': 'if-needed', /* Report a missing leader at once, instead of waiting for one. */
        ...token && {Authorization: `${scheme} ${token}`},
    },
    body: messages.map((message) => JSON.stringify(message)).join('\n'),
    signal,
}, (text) => errorOf(text, path, token));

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
    for (;;) {
        const token = await session.credentials();

        try {
            const response = await post(path, [message], token, withDeadline(limits));

            /* This call needs no login, and reveals nothing. */
            if (path !== 'auth/status') session.isUsed = true;
            return await response.json().catch(rethrow);
        } catch (error) {
            if (!(error instanceof TokenError)) throw error;
            session.reject(token);
        }
    }
}

/**
 * Returns the cluster's health summary, or null if that fails too. Issuing a token may require a
 * quorum, but checking a password does not.
 */
async function summaryWithPassword(name, password) {
    const credentials = btoa(fromText(`${name}:${password}`));

    try {
        const response = await post('admin/status', [{}], credentials, withDeadline(), 'Basic');

        return (await response.json().catch(rethrow)).health.summary;
    } catch (error) {
        if (!isRemote(error)) throw error;
        return null;
    }
}

/** Checks a password and returns a token. */
export async function authenticate(name, password) {
    try {
        const response = await post('auth/authenticate', [{name, password}], null, withDeadline());

        return (await response.json().catch(rethrow)).token;
    } catch (error) {
        if (error.kind === 'wrongPassword') {
            throw new Error('The user name or the password is wrong.');
        }
        const summary = error.kind === 'noQuorum' && await summaryWithPassword(name, password);

        if (!summary) throw error;
        throw new Error(`This node needs a quorum to log you in. Cluster health: ${summary}.`);
    }
}

async function* streamWith(token, path, messages, signal) {
    const cancel = new AbortController();
    const response = await post(path, messages, token, AbortSignal.any([signal, cancel.signal]));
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

                if (error) throw errorOf(error.message, path, token);
                if (result.cancel_reason && !result.compact_revision) {
                    throw errorOf(result.cancel_reason.replace(/^.* desc = /, ''), path, token);
                }
                yield result;
            }
        }
    } finally {
        cancel.abort();
    }
}

/**
 * Yields the responses of a streaming call. Leaving the loop cancels the call. After a new login,
 * the call starts again from the beginning.
 */
export async function* stream(path, messages, signal) {
    for (;;) {
        const token = await session.credentials();

        try {
            return yield* streamWith(token, path, messages, signal);
        } catch (error) {
            if (!(error instanceof TokenError)) throw error;
            session.reject(token);
        }
    }
}
