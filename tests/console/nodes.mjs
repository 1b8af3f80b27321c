/*
 * nodes: real nodes on free ports of the loopback, in a directory that goes with them.
 */
import assert from 'node:assert/strict';
import {execFile, spawn} from 'node:child_process';
import {once} from 'node:events';
import {mkdtempSync, rmSync} from 'node:fs';
import {createServer} from 'node:net';
import {tmpdir} from 'node:os';
import {setTimeout as pause} from 'node:timers/promises';
import {promisify} from 'node:util';

export const PATIENCE_MS = 20000;
const POLL_MS = 25;

const run = promisify(execFile);

/** Repeats a check until it throws no more; when patience ends, its last complaint counts. */
export async function eventually(check) {
    for (const endMs = Date.now() + PATIENCE_MS; ; await pause(POLL_MS)) {
        try {
            return await check();
        } catch (error) {
            if (Date.now() > endMs) throw error;
        }
    }
}

async function freePort() {
    const server = createServer().listen(0, '127.0.0.1');

    await once(server, 'listening');
    const {port} = server.address();

    await once(server.close(), 'close');
    return port;
}

class Node {
    #dir;
    #child = null;
    #exit = null;
    log = '';

    constructor({id, dir, port, peerPort}) {
        this.id = id;
        this.#dir = dir;
        this.url = `http://127.0.0.1:${port}`;
        this.peerUrl = `http://127.0.0.1:${peerPort}`;
    }

    /** Without options: as the last time. */
    async start(options = this.options) {
        const port = new URL(this.url).port;

        this.options = options;
        this.#child = spawn(process.env.MS_BINARY,
            ['--port', port, '--data-dir', this.#dir.data, '--memory-dir', this.#dir.memory,
                ...options],
            {stdio: ['ignore', 'ignore', 'pipe']});
        this.#child.stderr.on('data', (text) => this.log += text);
        this.#exit = once(this.#child, 'close');
        await eventually(() => this.send('GET', '/readyz'));
    }

    /** Starts it anew, with a certificate that nobody has signed. */
    async switchToTls() {
        const [cert, key] = ['cert', 'key'].map((name) => `${this.#dir.data}/${name}.pem`);

        await run('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=test',
            '-keyout', key, '-out', cert]);
        await this.kill();
        this.url = this.url.replace('http:', 'https:');
        await this.start([...this.options, '--tls-cert', cert, '--tls-key', key]);
    }

    /** Returns when its workers have ended, too. */
    async kill() {
        this.#child?.kill('SIGKILL');
        await this.#exit;
    }

    async status() {
        const socket = `${this.#dir.data}/${this.id}/admin.sock`;
        const {stdout} = await run(process.env.MS_CTL, ['-S', socket, '--json', 'status']);

        return JSON.parse(stdout);
    }

    async killWorker(name) {
        const {pid} = (await this.status()).workers.find((worker) => worker.name === name);

        assert.ok(pid > 0, `${name} does not run`);
        process.kill(pid, 'SIGKILL');
    }

    /** The body of an answer that must be a success. */
    async send(method, path, body) {
        const response = await fetch(this.url + path, {method, body});
        const bytes = Buffer.from(await response.arrayBuffer());

        if (!response.ok) assert.fail(`${method} ${path}: ${response.status} ${bytes}`);
        return bytes;
    }

    put(path, value) {
        return this.send('PUT', path, value);
    }

    /** Waits until a key has this value. */
    has(path, value) {
        return eventually(async () => {
            const found = await this.send('GET', path);

            assert.ok(found.equals(Buffer.from(value)), `${path} is ${found.subarray(0, 200)}`);
        });
    }
}

export class Cluster {
    #dir = {
        data: mkdtempSync(`${tmpdir()}/metastore-console-`),
        memory: mkdtempSync('/dev/shm/console-test-'),
    };
    nodes = [];

    /** One more node, not started. */
    async prepare() {
        const ports = {port: await freePort(), peerPort: await freePort()};

        this.nodes.push(new Node({id: this.nodes.length + 1, dir: this.#dir, ...ports}));
        return this.nodes.at(-1);
    }

    async found(size) {
        while (this.nodes.length < size) await this.prepare();
        const urls = this.nodes.map(({peerUrl}) => peerUrl).join(',');

        await Promise.all(this.nodes.map((one) => one.start(['--id', one.id, '--cluster', urls])));
    }

    async leaderFirst() {
        const {leader} = (await this.nodes[0].status()).node;

        return [...this.nodes].sort((a, b) => (b.id === leader) - (a.id === leader));
    }

    async destroy() {
        await Promise.all(this.nodes.map((node) => node.kill()));
        Object.values(this.#dir).forEach((path) => rmSync(path, {recursive: true}));
    }
}
