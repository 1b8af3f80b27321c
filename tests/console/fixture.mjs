/*
 * Provides a cluster and a browser for each test. Any error in the browser's console fails the
 * test.
 *
 * Tests locate elements by ARIA role and name, as a screen reader does.
 */
import assert from 'node:assert/strict';
import {createRequire} from 'node:module';
import {test} from 'node:test';

import {Cluster, TIMEOUT_MS} from './nodes.mjs';
import {startProxies} from './proxy.mjs';

const DIR = process.env.MS_CONSOLE_DIR;
/** 'chromium', 'proxy' for Chromium behind a proxy, or 'firefox'. */
export const VIA = process.env.MS_CONSOLE_VIA;
const installed = createRequire(`${DIR}/`);
const DESKTOP = {width: 1280, height: 800};
const PHONE = {width: 400, height: 800};

/** Checks accessibility and takes screenshots, in both themes and at both viewport sizes. */
async function inspect(page, name) {
    const theme = await page.evaluate(() => document.documentElement.dataset.theme);

    await page.evaluate(installed('axe-core').source);
    for (const viewport of [PHONE, DESKTOP]) {
        for (const colorScheme of ['dark', 'light']) {
            const label = `${VIA === 'chromium' ? '' : `${VIA}-`}${name}-${colorScheme}-${viewport.width}`;

            await page.setViewportSize(viewport);
            await page.evaluate((theme) => document.documentElement.dataset.theme = theme, colorScheme);
            const violations = await page.evaluate(async () => (await axe.run()).violations.flatMap(
                ({nodes}) => nodes.map(({html, failureSummary}) => `${html} ${failureSummary}`)));

            await page.screenshot({path: `${DIR}/${label}.png`, fullPage: true, caret: 'initial'});
            assert.deepEqual({label, violations}, {label, violations: []});
            assert.ok(await page.evaluate(() => document.documentElement.scrollWidth) <= viewport.width,
                `${label} is wider than the window`);
        }
    }
    await page.evaluate((former) => document.documentElement.dataset.theme = former, theme);
}

function toolsFor(page, cluster, proxies) {
    const press = (name, within = page) => within.getByRole('button', {name, exact: true}).click();

    return {
        page,
        cluster,
        node: cluster.nodes[0],
        value: page.getByRole('main').getByRole('textbox', {name: 'Value'}),
        item: (name) => page.getByRole('treeitem', {name}),
        open: (hash, node = cluster.nodes[0]) => page.goto(`${proxies?.urls.get(node) ?? node.url}/ui/${hash}`),
        see: (text, within = page) => within.getByText(text).first().waitFor(),
        press,
        confirm: (verb) => press(verb, page.getByRole('dialog')),
        inspect: (name) => inspect(page, name),
        async logIn(user, password) {
            const dialog = page.getByRole('dialog', {name: 'Log in to metastore'});

            await dialog.getByLabel('User').fill(user);
            await dialog.getByLabel('Password').fill(password);
            await press('Log in', dialog);
        },
    };
}

/**
 * Runs in the page. Firefox's own reports include the rejections that the page has handled. It also
 * raises an error event if the page cancels a request whose body is arriving.
 */
function logUnhandledErrors() {
    for (const type of ['error', 'unhandledrejection']) {
        addEventListener(type, (event) => setTimeout(() =>
            event.defaultPrevented || event.error?.name === 'AbortError' ||
            console.error(`${event.reason ?? event.error}`)));
    }
}

function launch() {
    const executablePath = process.env.MS_BROWSER;

    /*
     * This channel drives an unmodified Firefox, through WebDriver BiDi. From 1.65 on, Playwright
     * needs a command that Firefox ESR 153 lacks.
     */
    return VIA === 'firefox'
        ? installed('playwright-for-firefox').firefox.launch({executablePath, channel: 'moz-firefox'})
        : installed('playwright-core').chromium.launch({executablePath, args: ['--disable-lcd-text']});
}

/**
 * Defines a test. Set requestsFail if the test causes failed requests, because the browser logs
 * those as errors even if the page handles them.
 */
export function scenario(name, body, {size = 1, requestsFail = false, ...forPage} = {}) {
    test(name, async (context) => {
        const browser = await launch();
        const cluster = new Cluster();
        const errors = [];
        let page;
        let proxies;

        async function newPage(options) {
            page = await browser.newPage({viewport: DESKTOP, ...options});
            page.setDefaultTimeout(TIMEOUT_MS);
            if (VIA === 'firefox') await page.addInitScript(logUnhandledErrors);
            else page.on('pageerror', (error) => errors.push(error.stack));
            page.on('console', (message) => {
                const isExpected = requestsFail && message.text().startsWith('Failed to load resource');

                if (message.type() === 'error' && !isExpected) errors.push(message.text());
            });
            return toolsFor(page, cluster, proxies);
        }

        try {
            await cluster.bootstrap(size);
            if (VIA === 'proxy') proxies = await startProxies(cluster.nodes, cluster.makeDirectory('proxy'));
            const tools = await newPage({...proxies?.forPage, ...forPage});

            await body({...tools, newPage, report: (text) => context.diagnostic(text)});
            assert.deepEqual(errors, []);
        } catch (error) {
            console.error(errors, ...cluster.nodes.map(({log}) => log));
            await page?.screenshot({path: `${DIR}/failed-${name.replace(/\W+/g, '-')}.png`});
            throw error;
        } finally {
            await browser.close();
            proxies?.close();
            await cluster.destroy();
        }
    });
}
