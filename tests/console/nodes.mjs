/*
 * Runs real nodes on free loopback ports, with temporary data directories.
 */
import assert from 'node:assert/strict';
import {execFile, spawn} from 'node:child_process';
import {once} from 'node:events';
import {mkdtempSync, readFileSync, rmSync} from 'node:fs';
import {tmpdir} from 'node:os';
import {setTimeout as pause} from 'node:timers/promises';
import {setDefaultCACertificates} from 'node:tls';
import {promisify} from 'node:util';

export const TIMEOUT_MS = 20000;
const START_TIMEOUT_MS = 90000;
/** On a busy machine, a cluster really is slow, and every screen would say so. */
const NEVER_SLOW = ['--slow-request-threshold', '0'];
const POLL_MS = 25;

const run = promisify(execFile);

/** Retries check until it stops throwing. After timeoutMs, rethrows its last error. */
export async function eventually(check, {timeoutMs = TIMEOUT_MS, pollMs = POLL_MS} = {}) {
    for (const endMs = Date.now() + timeoutMs; ; await pause(pollMs)) {
        try {
            return await check();
        } catch (error) {
            if (Date.now() > endMs) throw error;
        }
    }
}

/** Reserves a port. A port that the kernel chooses could be chosen again before a node binds it. */
export async function freePort() {
    const program = `${import.meta.dirname}/../conformance/free_ports.py`;

    return Number((await run(program, ['1'])).stdout);
}

/** Creates a certificate for 127.0.0.1, which is self-signed unless there is an issuer. */
export async function sign(dir, name, issuer) {
    const [certPath, keyPath] = ['crt', 'key'].map((extension) => `${dir}/${name}.${extension}`);

    await run('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes',
        '-subj', `/CN=${name}`, '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', keyPath, '-out', certPath,
        ...issuer ? ['-CA', issuer.certPath, '-CAkey', issuer.keyPath] : []]);
    return {certPath, keyPath};
}

class Node {
    #dir;
    #child = null;
    #exit = null;
    log = '';
    /** A command that runs the node's command line. */
    launcher = [];

    constructor({id, dir, port, peerPort}) {
        this.id = id;
        this.#dir = dir;
        this.url = `http://127.0.0.1:${port}`;
        this.peerUrl = `http://127.0.0.1:${peerPort}`;
    }

    /** Starts the node and waits until probe succeeds. Reuses the previous options by default. */
    async start(options = this.options, probe = '/readyz', isReady = () => this.send('GET', probe)) {
        const port = new URL(this.url).port;
        const [program, ...words] = [...this.launcher, process.env.MS_BINARY];

        this.options = options;
        this.#child = spawn(program,
            [...words, '--port', port, '--data-dir', this.#dir.data, '--memory-dir', this.#dir.memory,
                ...NEVER_SLOW, ...options],
            {stdio: ['ignore', 'ignore', 'pipe']});
        this.#child.stderr.on('data', (text) => this.log += text);
        this.#exit = once(this.#child, 'close');
        await eventually(isReady, {timeoutMs: START_TIMEOUT_MS});
    }

    /**
     * Restarts the node with a self-signed TLS certificate, which this process then trusts. If the
     * options demand a certificate from clients, pass one.
     */
    async switchToTls(options = [], client = null) {
        const {certPath, keyPath} = await sign(this.#dir.data, 'node');
        const isReady = () => this.ctl('--cacert', certPath, '--cert', client.certPath, '--key', client.keyPath, 'status');

        this.certPath = certPath;
        setDefaultCACertificates([readFileSync(certPath)]);
        await this.kill();
        this.url = this.url.replace('http:', 'https:');
        await this.start([...this.options, '--tls-cert', certPath, '--tls-key', keyPath, ...options],
            '/readyz', client ? isReady : undefined);
    }

    /** Kills the node and waits until its workers have exited too. */
    async kill() {
        this.#child?.kill('SIGKILL');
        await this.#exit;
    }

    async status() {
        const socket = `${this.#dir.data}/${this.id}/admin.sock`;
        const {stdout} = await run(process.env.MS_CTL, ['-S', socket, '--json', 'status']);

        return JSON.parse(stdout);
    }

    /** Runs a data command of metastorectl against this node. Rejects if the command fails. */
    ctl(...args) {
        return run(process.env.MS_CTL, ['--endpoints', this.url, ...args]);
    }

    async #pidOf(name) {
        const {pid} = (await this.status()).workers.find((worker) => worker.name === name);

        assert.ok(pid > 0, `${name} is not running`);
        return pid;
    }

    async killWorker(name) {
        process.kill(await this.#pidOf(name), 'SIGKILL');
    }

    /** Suspends a worker while body runs, and also the supervisor, which would replace it. */
    async whileStopped(name, body) {
        const pids = [this.#child.pid, await this.#pidOf(name)];

        pids.forEach((pid) => process.kill(pid, 'SIGSTOP'));
        try {
            await body();
        } finally {
            pids.toReversed().forEach((pid) => process.kill(pid, 'SIGCONT'));
        }
    }

    /** Sends a request, asserts that it succeeds, and returns the response body. */
    async send(method, path, body) {
        const response = await fetch(this.url + path, {method, body});
        const bytes = Buffer.from(await response.arrayBuffer());

        if (!response.ok) assert.fail(`${method} ${path}: ${response.status} ${bytes}`);
        return bytes;
    }

    /** Calls the v3 API and returns the response. */
    async call(path, message = {}) {
        return JSON.parse(await this.send('POST', `/v3/${path}`, JSON.stringify(message)));
    }

    /** Waits for the cluster version that users and roles require. */
    supportsUsers() {
        return eventually(async () => assert.ok((await this.status()).node.cluster_version > 1));
    }

    /** Enables authentication. The user alice, with the password "pw", may change /app/. */
    async enableAuthentication() {
        await this.supportsUsers();
        for (const line of [
            'user add root:rootpw', 'user add alice:pw', 'role add app', 'user grant-role alice app',
            'role grant-permission app readwrite /app/ --prefix', 'auth enable',
        ]) await this.ctl('--user=root:rootpw', ...line.split(' '));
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

    /** Adds a node to the list without starting it. */
    async prepare() {
        const ports = {port: await freePort(), peerPort: await freePort()};

        this.nodes.push(new Node({id: this.nodes.length + 1, dir: this.#dir, ...ports}));
        return this.nodes.at(-1);
    }

    async bootstrap(size, optionsOf = () => []) {
        while (this.nodes.length < size) await this.prepare();
        const urls = this.nodes.map(({peerUrl}) => peerUrl).join(',');

        await Promise.all(this.nodes.map(async (one) =>
            one.start(['--id', one.id, '--cluster', urls, ...await optionsOf(one)])));
    }

    /** Creates a directory that is removed together with the cluster. */
    makeDirectory(name) {
        return this.#dir[name] = mkdtempSync(`${tmpdir()}/metastore-console-${name}-`);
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
