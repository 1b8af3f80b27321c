/*
 * A worker thread that forwards one port to another, and delays each direction. On the test's own
 * thread, the test's work would add to the delay. A message sets a new delay.
 */
import {connect, createServer} from 'node:net';
import {setTimeout as pause} from 'node:timers/promises';
import {parentPort, workerData} from 'node:worker_threads';

let {delayMs} = workerData;

function forward(from, to) {
    let sent = Promise.resolve();

    from.setNoDelay().on('error', () => {}).on('close', () => to.destroy()).on('data', (data) => {
        sent = Promise.all([sent, pause(delayMs)]).then(() => to.write(data));
    });
}

parentPort.on('message', (ms) => delayMs = ms);
createServer((outer) => {
    const inner = connect(workerData.to, '127.0.0.1');

    forward(outer, inner);
    forward(inner, outer);
}).listen(workerData.from, '127.0.0.1', () => parentPort.postMessage('listening'));
