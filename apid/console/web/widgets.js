/*
 * UI components shared by all screens.
 */
import {h, svg} from './dom.js';
import {count} from './format.js';

const TOAST_MS = 10000;

const ICONS = {
    overview: 'M1 8h3l2-5 4 10 2-5h3',
    key: 'M7.5 8.5 14 2m-2 2 2 2M8.5 11a3.5 3.5 0 1 1-7 0 3.5 3.5 0 0 1 7 0',
    cluster: 'M2 2h12v5H2zM2 9.5h12v5H2zM4.5 4.5H5M4.5 12H5',
    user: 'M11 5a3 3 0 1 1-6 0 3 3 0 0 1 6 0M2.5 14.5a5.5 4 0 0 1 11 0',
    closed: 'm6 4 4 4-4 4',
    open: 'm4 6 4 4 4-4',
    clock: 'M14 8A6 6 0 1 1 2 8a6 6 0 0 1 12 0M8 5v3l2 1.5',
    events: 'M5.5 3.5H14M5.5 8H14M5.5 12.5H14M2 3.5h.5M2 8h.5M2 12.5h.5',
    changes: 'M8 2v7M4.5 5.5h7M4.5 13h7',
    usage: 'M2 3.5h12M2 8h8M2 12.5h4',
    tenants: 'M2 2h5v5H2zM9 2h5v5H9zM2 9h5v5H2zM9 9h5v5H9z',
    plus: 'M8 3v10M3 8h10',
    cross: 'm4 4 8 8m0-8-8 8',
    theme: 'M14 9.5A6.2 6.2 0 1 1 6.5 2 5.5 5.5 0 0 0 14 9.5',
};

export const icon = (name) => svg('svg', {class: 'icon', viewBox: '0 0 16 16', 'aria-hidden': true},
    svg('path', {d: ICONS[name]}));

/** In all components, tone is 'good', 'warn', 'bad', 'accent' or undefined. */
export const badge = (text, tone) => h('span.badge', {class: tone}, text);

export const notice = (tone, title, ...body) =>
    h('div.notice', {class: tone}, h('strong', title), ' ', body);

export const button = (label, onclick, attributes) =>
    h('button', {type: 'button', onclick, ...attributes}, label);

export const card = (title, tools, ...body) =>
    h('section.card', h('div.bar', h('h2', title), tools), body);

export const heading = (title, about, ...tools) =>
    h('div.bar.heading', h('div.grow', h('h1', title), h('p.muted', about)), tools);

export const tile = (name, value, note) =>
    h('div.card.tile', h('dt', name), h('dd.figure', value), h('dd.muted', note));

export const field = (label, input, hint) =>
    h('label.field', h('span', label), input, hint && h('small.muted', hint));

/** A group of toggle buttons of which exactly one is selected. */
export const choice = (label, names, chosen, choose) =>
    h('div.choice', {role: 'group', 'aria-label': label},
        names.map((name) => button(name, () => choose(name), {'aria-pressed': name === chosen})));

/** Returns start, or the start of the last page if the list has become too short for start. */
export const pageStart = (start, perPage, total) =>
    Math.max(0, Math.min(start, (Math.ceil(total / perPage) - 1) * perPage));

/**
 * Buttons for paging through total items, or false if one page is enough. They call go(start). The
 * buttons are never disabled, because a disabled button loses the keyboard focus.
 */
export function pager(items, {start, perPage, total}, go) {
    const end = Math.min(start + perPage, total);
    const move = (label, wanted) => {
        const target = pageStart(wanted, perPage, total);

        return button(label, () => go(target), {'aria-disabled': target === start});
    };

    return total > perPage && h('div.bar', {role: 'group', 'aria-label': `Pages of ${items}`},
        h('span.muted.grow.whole', `${count(start + 1)}–${count(end)} of ${count(total)} ${items}`),
        h('div.bar', move('First', 0), move('Previous', start - perPage),
            move('Next', start + perPage), move('Last', total)));
}

/** On narrow screens, each row becomes a block whose cells are labeled by data-column. */
export const table = (columns, rows) => h('table',
    h('thead', h('tr', columns.map((name) => h('th', {scope: 'col'}, name)))),
    h('tbody', rows.map((cells) =>
        h('tr', cells.map((cell, i) => h('td', {'data-column': columns[i]}, h('div', cell)))))));

/** Shows the result of an action. Errors and toasts with Undo stay until dismissed. */
export function toast(text, {tone, undo} = {}) {
    const dismiss = () => element.remove();
    const element = h('div.toast', {class: tone}, h('span', text),
        undo && button('Undo', () => {
            dismiss();
            return undo();
        }),
        button(icon('cross'), dismiss, {class: 'quiet', 'aria-label': 'Dismiss'}));

    document.getElementById('toast').replaceChildren(element);
    if (!tone && !undo) setTimeout(dismiss, TOAST_MS);
}

/**
 * Shows a confirmation dialog. act() gets a signal that aborts when it closes. If act() fails,
 * the dialog stays open and shows the error. If
 * isRequired is true, the dialog hides the page and stays open until act() succeeds.
 */
export function confirmDialog({title, body, verb, isDangerous = false, isRequired = false, act}) {
    const failure = h('div', {role: 'alert'});
    const confirm = h('button.primary', {class: isDangerous && 'bad'}, verb);
    const dialog = h('dialog.card', {class: isRequired && 'required', 'aria-label': title, onclose},
        h('form.stack', {onsubmit}, h('h2', title), body, failure,
            h('div.bar.end', !isRequired && button('Cancel', () => dialog.close()), confirm)));
    const closed = new AbortController();
    let mayClose = !isRequired;

    function onclose() {
        if (mayClose) closed.abort();
        if (mayClose) dialog.remove();
        else dialog.showModal();
    }

    async function onsubmit(event) {
        event.preventDefault();
        confirm.disabled = true;
        failure.replaceChildren();
        try {
            await act(closed.signal);
            mayClose = true;
            dialog.classList.remove('required'); /* A hidden page cannot take the focus back. */
            dialog.close();
        } catch (error) {
            if (!dialog.open) throw error;
            failure.append(notice('bad', error.message));
        } finally {
            confirm.disabled = false;
        }
    }

    document.body.append(dialog);
    dialog.showModal();
}
