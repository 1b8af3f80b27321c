/*
 * Generates reads and writes at a fixed rate, without waiting for earlier responses. A stall then
 * shows up in the latency instead of slowing down the clients.
 */
import assert from 'node:assert/strict';
import {Agent, request} from 'node:http';
import {setTimeout as pause} from 'node:timers/promises';

const KEYS = 100;
const VALUE = 'v'.repeat(128);

/** Runs body under load. Every third request is a write, and all requests must succeed. */
export async function underLoad(node, perSecond, body) {
    const agent = new Agent({keepAlive: true, maxSockets: 64});
    const outcomes = [];
    let isOver = false;

    const send = (i) => new Promise((resolve) => {
        const [method, value] = i % 3 === 0 ? ['PUT', VALUE] : ['GET'];

        request(`${node.url}/load/${i % KEYS}`, {method, agent},
            (response) => resolve(response.resume().statusCode)).on('error', resolve).end(value);
    });

    async function run() {
        for (const startMs = performance.now(); !isOver; await pause(1)) {
            const due = (performance.now() - startMs) * perSecond / 1000;

            while (outcomes.length < due) outcomes.push(send(outcomes.length));
        }
    }

    for (let i = 0; i < KEYS; i++) await node.put(`/load/${i}`, VALUE);
    try {
        await Promise.all([run(), body().finally(() => isOver = true)]);
        assert.deepEqual(new Set(await Promise.all(outcomes)), new Set([200, 204]));
    } finally {
        agent.destroy();
    }
}
