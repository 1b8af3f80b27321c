/*
 * picture: takes the README's picture of the console: a minute of load, and a kill -9 within it.
 */
import {setTimeout as pause} from 'node:timers/promises';

import {scenario} from './fixture.mjs';
import {underLoad} from './load.mjs';

scenario('the picture', ({page, node, open, see}) => underLoad(node, 1500, async () => {
    await open('#now');
    await pause(48000);
    await node.killWorker('storaged');
    await pause(26000);
    await see('storaged died');
    await page.screenshot({path: `${process.env.MS_CONSOLE_DIR}/console.png`});
}), {viewport: {width: 1200, height: 880}, colorScheme: 'dark'});
