/*
 * Application shell: routes between screens, and shows the cluster's health and any warnings.
 */
import {access} from './access.js';
import {isAbort, isRemote} from './api.js';
import {openChanges} from './changes.js';
import {openCluster} from './cluster.js';
import {h, render} from './dom.js';
import {openEvents} from './events.js';
import {count, duration, plural, size} from './format.js';
import {healthPanel} from './health.js';
import {openKeys} from './keys.js';
import {openLeases} from './leases.js';
import {account, askToLogIn} from './login.js';
import {monitor, nameOf} from './monitor.js';
import {openOverview} from './overview.js';
import {session} from './session.js';
import {openTenants} from './tenants.js';
import {openUsage} from './usage.js';
import {openUsers} from './users.js';
import {badge, icon, notice, toast} from './widgets.js';

/*
 * The URL fragment is #NAME or #NAME:ARGUMENT. open(element, signal) fills the element and keeps it
 * up to date until the signal is aborted. open() may return a function, which is called with the
 * argument initially and whenever the argument changes.
 */
const SCREENS = [
    {name: 'overview', title: 'Overview', icon: 'overview', open: openOverview},
    {name: 'keys', title: 'Keys', icon: 'key', open: openKeys},
    {name: 'changes', title: 'Changes', icon: 'changes', open: openChanges},
    {name: 'leases', title: 'Leases', icon: 'clock', open: openLeases},
    {name: 'usage', title: 'Usage', icon: 'usage', open: openUsage},
    {name: 'cluster', title: 'Cluster', icon: 'cluster', open: openCluster},
    {name: 'events', title: 'Events', icon: 'events', open: openEvents},
    {name: 'tenants', title: 'Tenants', icon: 'tenants', open: openTenants},
    {name: 'users', title: 'Users', icon: 'user', open: openUsers},
];

const byId = (id) => document.getElementById(id);
let shown = null;

function route() {
    if (session.isClosed) return;
    const [, name, argument] = location.hash.match(/^#?(\w*):?(.*)/);
    const screen = SCREENS.find((each) => each.name === name) ?? SCREENS[0];

    if (shown?.screen !== screen) {
        const element = h('div.stack');
        const controller = new AbortController();

        shown?.controller.abort();
        byId('screen').replaceChildren(element);
        shown = {screen, controller, go: screen.open(element, controller.signal)};
        document.title = `${screen.title} · metastore`;
        render(byId('screens'), SCREENS.map((each) =>
            h('a', {href: `#${each.name}`, 'aria-current': each === screen && 'page'},
                icon(each.icon), each.title)));
        drawStatus();
    }
    shown.go?.(argument);
}

function statusBadge({node, isLoading, isCurrent}) {
    if (!isCurrent) return !isLoading && badge('not responding', 'bad');
    if (!node.leader) return badge(`node ${nameOf(node.self)} · no leader`, 'warn');
    const isLearner = node.members.some((member) => member.id === node.self && member.isLearner);

    return badge(`node ${nameOf(node.self)} · ${isLearner ? 'learner' : node.state}`);
}

function securityWarning({node}) {
    if (node?.metrics.sum('api_cleartext_passwords') > 0) {
        return notice('warn', 'This node does not use TLS.', 'It listens beyond loopback, so ',
            'passwords and tokens cross the network in clear text.');
    }
    return node?.metrics.sum('api_unprotected') > 0 &&
        notice('warn', 'This node is not protected.', 'It listens beyond loopback without ',
            'authentication, so anyone who can reach it can read and change all data.');
}

function standbyProgress({metrics, version: {storage}}) {
    const verified = metrics.sum('standby_verified_revision');
    const bytes = (name) => size(metrics.sum(name) || NaN);

    return ` Lag: ${plural(metrics.sum('standby_lag_revisions'), 'revision')}, ` +
        `${duration(metrics.sum('standby_lag_seconds'))}. ` +
        (verified ? `Verified at revision ${count(verified)}. ` : 'Not verified yet. ') +
        `Size of the source: ${bytes('standby_source_size_bytes')}. ` +
        `This node uses ${bytes('process_resident_memory_bytes')} of memory. Its storage ` +
        `engine uses ${bytes('store_bytes')} ${storage === 'memory' ? 'in memory' : 'on disk'}.`;
}

function standbyNotice({node}) {
    if (!node?.metrics.sum('standby')) return null;
    return notice('warn', 'This cluster is a read-only standby.', 'It rejects changes of keys, ',
        'leases, users and roles until it is promoted.',
        node.metrics.sum('standby_source_revision') > 0 && standbyProgress(node),
        node.metrics.sum('standby_takeover') > 0 &&
            ' A takeover is in progress: finish it or abort it.',
        node.metrics.sum('standby_inconsistent') > 0 &&
            ' A copy is incomplete, so keys can be missing or outdated.',
        node.metrics.sum('standby_diverged') > 0 &&
            ' The mirror has stopped: the source lost changes, or a comparison found a difference.',
        Boolean(node.difference) && ` Last comparison: ${node.difference}`);
}

function drawStatus() {
    render(byId('node'), statusBadge(monitor));
    render(byId('health'), healthPanel({isLanding: shown.screen === SCREENS[0]}));
    render(byId('banner'), standbyNotice(monitor), securityWarning(monitor));
}

function switchTheme() {
    const {dataset} = document.documentElement;
    const nonDefault = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark';

    dataset.theme = dataset.theme === nonDefault ? 'system' : nonDefault;
    localStorage.setItem('theme', dataset.theme);
}

/* Show every otherwise unhandled error in a toast. */
addEventListener('unhandledrejection', (event) => {
    if (isAbort(event.reason) || isRemote(event.reason)) event.preventDefault();
    if (!isAbort(event.reason)) toast(event.reason.message, {tone: 'bad'});
});
addEventListener('hashchange', route);
monitor.addEventListener('poll', drawStatus);
access.run();
session.addEventListener('required', () => askToLogIn({isRequired: true}));
session.addEventListener('change', () => render(byId('account'), account()));
session.addEventListener('login', ({detail}) => {
    if (!detail.isFirst) return;
    /* Open the screen again, because its pending requests assumed access to all keys. */
    shown.screen = null;
    route();
});
session.addEventListener('close', () => {
    shown.controller.abort();
    document.body.hidden = true;
    document.querySelectorAll('#screen > *, .toast, dialog').forEach((element) => element.remove());
});
render(byId('account'), account());
byId('theme').append(icon('theme'));
byId('theme').onclick = switchTheme;
route();
monitor.run();
document.documentElement.dataset.theme = localStorage.getItem('theme') ?? 'system';
