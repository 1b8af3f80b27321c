/*
 * A reverse proxy as an operator would set it up: with TLS, a client certificate and a path prefix.
 */
import {once} from 'node:events';
import {readFileSync} from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import {pipeline} from 'node:stream';

import {sign} from './nodes.mjs';

const PREFIX = '/store';

function forward(node, request, response) {
    const {method, headers, url} = request;

    if (!url.startsWith(`${PREFIX}/`)) {
        response.writeHead(404).end();
        return;
    }
    const inner = (node.url.startsWith('https:') ? https : http)
        .request(node.url + url.slice(PREFIX.length), {method, headers, agent: false}, (reply) => {
            response.writeHead(reply.statusCode, reply.headers).flushHeaders();
            pipeline(reply, response, () => inner.destroy());
        });

    inner.on('error', () => response.headersSent ? response.destroy() : response.writeHead(502).end('Bad Gateway'));
    response.on('close', () => inner.destroy());
    request.pipe(inner);
}

/** Starts a proxy for each node. Returns the URLs by node, the browser's options, and close(). */
export async function startProxies(nodes, dir) {
    const {certPath, keyPath} = await sign(dir, 'proxy');
    const [cert, key] = [certPath, keyPath].map((path) => readFileSync(path));
    const servers = nodes.map((node) => https.createServer({cert, key, ca: cert, requestCert: true},
        (request, response) => forward(node, request, response)).listen(0, '127.0.0.1'));

    await Promise.all(servers.map((server) => once(server, 'listening')));
    const origins = servers.map((server) => `https://127.0.0.1:${server.address().port}`);

    return {
        urls: new Map(nodes.map((node, i) => [node, origins[i] + PREFIX])),
        forPage: {ignoreHTTPSErrors: true, clientCertificates: origins.map((origin) => ({origin, certPath, keyPath}))},
        close: () => servers.forEach((server) => server.close().closeAllConnections()),
    };
}
