/*
 * app: the frame: which screen is shown, which node this is, and what is wrong with it.
 */
import {isAbort, isRemote} from './api.js';
import {openCluster} from './cluster.js';
import {h, render} from './dom.js';
import {clock} from './format.js';
import {openKeys} from './keys.js';
import {consoleOf, monitor} from './monitor.js';
import {openNow} from './now.js';
import {badge, icon, notice, toast} from './widgets.js';

/*
 * The address is #NAME or #NAME:ARGUMENT. open(element, signal) fills the element and keeps it up
 * to date until the signal; it may return a function, which gets the argument and its changes.
 */
const SCREENS = [
    {name: 'now', title: 'Now', icon: 'now', open: openNow},
    {name: 'keys', title: 'Keys', icon: 'key', open: openKeys},
    {name: 'cluster', title: 'Cluster', icon: 'cluster', open: openCluster},
];

const part = (id) => document.getElementById(id);
let shown = null;

function route() {
    const [, name, argument] = location.hash.match(/^#?(\w*):?(.*)/);
    const screen = SCREENS.find((each) => each.name === name) ?? SCREENS[0];

    if (shown?.screen !== screen) {
        const element = h('div.stack');
        const life = new AbortController();

        shown?.life.abort();
        part('screen').replaceChildren(element);
        shown = {screen, life, go: screen.open(element, life.signal)};
        document.title = `${screen.title} · metastore`;
        render(part('screens'), SCREENS.map((each) =>
            h('a', {href: `#${each.name}`, 'aria-current': each === screen && 'page'},
                icon(each.icon), each.title)));
    }
    shown.go?.(argument);
}

function standing({node, silentSinceMs}) {
    if (silentSinceMs) return badge('no answer', 'bad');
    if (!node.leader) return badge(`node ${node.self} · no leader`, 'warn');
    return badge(`node ${node.self} · ${node.leader === node.self ? 'leads' : 'follows'}`, 'good');
}

function trouble({node, silentSinceMs}) {
    const others = node?.members.filter(({id, clientUrl}) => id !== node.self && clientUrl) ?? [];
    const ways = others.length > 0 && h('div.bar', others.map((member) =>
        h('a.button', {href: consoleOf(member)}, `Go on with node ${member.id}`)));

    if (silentSinceMs) {
        return notice('bad', `This node has not answered since ${clock(silentSinceMs)}.`,
            'What you see is from before. The page goes on by itself when it is back.', ways);
    }
    if (!node.leader) {
        return notice('warn', 'This node has no leader.', 'Nothing can be changed until it ',
            'reaches a majority of the voters. Keys are shown as it last knew them.', ways);
    }
    if (node.reading.sum('log_stuck')) {
        return notice('bad', 'The disk of this node does not answer.', ways);
    }
    if (node.reading.sum('raft_quorum_stuck')) {
        return notice('bad', 'No majority of the voters stores writes.', ways);
    }
    return node.alarms.length > 0 && notice('bad', 'Writes are refused:', node.alarms);
}

function switchTheme() {
    const {dataset} = document.documentElement;
    const unusual = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark';

    dataset.theme = dataset.theme === unusual ? 'system' : unusual;
    localStorage.setItem('theme', dataset.theme);
}

/* Every failure that has no better place ends here, so that none goes unsaid. */
addEventListener('unhandledrejection', (event) => {
    if (isAbort(event.reason) || isRemote(event.reason)) event.preventDefault();
    if (!isAbort(event.reason)) toast(event.reason.message, {tone: 'bad'});
});
addEventListener('hashchange', route);
monitor.addEventListener('look', () => {
    render(part('node'), standing(monitor));
    render(part('trouble'), trouble(monitor));
});
part('theme').append(icon('theme'));
part('theme').onclick = switchTheme;
route();
monitor.run();
document.documentElement.dataset.theme = localStorage.getItem('theme') ?? 'system';
