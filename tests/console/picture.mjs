/*
 * Takes the README's screenshot of the console: five minutes of load, during which storaged is
 * killed.
 */
import {setTimeout as pause} from 'node:timers/promises';

import {scenario} from './fixture.mjs';
import {underLoad} from './load.mjs';

scenario('README screenshot', ({page, node, open, see, press}) => underLoad(node, 600, async () => {
    await open('#overview');
    await press('node 1');
    await press('5 min');
    await pause(210000);
    await node.killWorker('storaged');
    await pause(100000);
    await see('storaged restarted');
    await see('The cluster is healthy');
    await page.screenshot({path: `${process.env.MS_CONSOLE_DIR}/console.png`});
}), {size: 3, viewport: {width: 1200, height: 1010}, colorScheme: 'dark'});
