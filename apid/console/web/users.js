/*
 * The Users screen: turns authentication on and off, and manages users, roles and permissions. A
 * user without the root role sees only its own roles.
 */
import {MIN_KEY, permissionsOf, prefixEnd, rolesOf, ROOT} from './access.js';
import {call, isAbort, isRemote, pause} from './api.js';
import {parseKey, showKey} from './bytes.js';
import {certificatesCard} from './certificates.js';
import {h, render} from './dom.js';
import {count} from './format.js';
import {askToLogIn, nameInput} from './login.js';
import {session} from './session.js';
import {badge, button, card, confirmDialog, field, heading, icon, notice, table, toast}
    from './widgets.js';

const POLL_MS = 10000;
const TYPING_MS = 150;
/** Each row needs a request of its own, so only the first matching users and roles are shown. */
const ROWS_MAX = 50;

const TYPES = {READ: 'read', WRITE: 'write', READWRITE: 'read and write'};

/* Each scope converts the form's key and end to those of a permission. */
const SCOPES = {
    'Keys with a prefix': (key) => ({key, end: prefixEnd(key)}),
    'One key': (key) => ({key, end: ''}),
    'A range of keys': (key, end) => ({key, end: end || MIN_KEY}),
    'All keys': () => ({key: MIN_KEY, end: MIN_KEY}),
};

const keysOf = ({key, end}) => ({key: btoa(key), range_end: btoa(end)});
const select = (options) =>
    h('select', {required: true}, options.map(([value, text]) => h('option', {value}, text)));

function describe({key, end}) {
    if (!end) return `key ${showKey(key)}`;
    if (end === MIN_KEY) return key <= MIN_KEY ? 'all keys' : `keys from ${showKey(key)}`;
    if (end === prefixEnd(key)) return `prefix ${showKey(key)}`;
    return `keys from ${showKey(key)} up to ${showKey(end)}`;
}

/** Returns the fields for a new password, and a function that reads the confirmed password. */
function passwordFields() {
    const inputs = [0, 1].map(() =>
        h('input', {type: 'password', required: true, autocomplete: 'new-password'}));

    return {
        inputs,
        fields: [field('New password', inputs[0]), field('Repeat the password', inputs[1])],
        read() {
            if (inputs[0].value !== inputs[1].value) throw new Error('The two passwords differ.');
            return inputs[0].value;
        },
    };
}

/** Returns the names of all users and roles that the current user may see. */
async function listNames(enabled, limits) {
    const own = enabled && session.token ? await rolesOf(session.user, limits) : [ROOT];

    if (!own.includes(ROOT)) return {isRoot: false, users: [session.user], roles: own};
    const [{users = []}, {roles = []}] = await Promise.all(
        [call('auth/user/list', {}, limits), call('auth/role/list', {}, limits)]);

    return {isRoot: true, users, roles};
}

/** Returns the name in an input field, without the spaces that a keyboard or a paste adds. */
function nameIn(input) {
    if (!input.value.trim()) throw new Error('Enter a name.');
    return input.value.trim();
}

/** The text of the filter. It outlives a visit to another screen. */
let filterText = '';

class Users {
    #signal;
    #controller = null;
    #typing = null;
    /** {enabled, isRoot, users, roles}, where users and roles are all names. */
    #state = null;
    #top = h('div.stack');
    #filter = h('input', {type: 'search', 'aria-label': 'Filter', placeholder: 'Filter by name', value: filterText});
    #failure = h('div', {role: 'alert'});
    #lists = h('div.stack.users');

    constructor(element, signal) {
        this.#signal = signal;
        this.#filter.hidden = true;
        this.#filter.oninput = () => {
            clearTimeout(this.#typing);
            this.#typing = setTimeout(() => this.#load(), TYPING_MS);
        };
        element.append(this.#top, this.#failure, this.#filter, this.#lists);
        this.#drawTop();
    }

    async run() {
        for (; !this.#signal.aborted; await pause(POLL_MS)) {
            if (!document.hidden || !this.#state) await this.#load();
        }
    }

    /** Reloads the screen. Cancels any earlier load. */
    async #load() {
        this.#controller?.abort();
        this.#controller = new AbortController();
        const limits = {signal: AbortSignal.any([this.#signal, this.#controller.signal])};
        const text = (filterText = this.#filter.value).trim().toLowerCase();
        const matching = (names) => names.filter((name) => name.toLowerCase().includes(text));
        const rowsOf = (names, detailsOf) => Promise.all(matching(names).slice(0, ROWS_MAX)
            .map(async (name) => [name, await detailsOf(name, limits)]));

        try {
            const {enabled = false} = await call('auth/status', {}, limits);
            const state = {enabled, ...await listNames(enabled, limits)};
            const [users, roles, clients] = await Promise.all([
                rowsOf(state.users, rolesOf),
                rowsOf(state.roles, (role) => role === ROOT ? [] : permissionsOf(role, limits)),
                state.isRoot && call('admin/clients', {}, limits),
            ]);

            this.#state = state;
            this.#filter.hidden = !state.isRoot;
            this.#drawTop();
            render(this.#failure);
            render(this.#lists,
                this.#card('User', () => this.#addUser(), 'Roles', matching(state.users),
                    users.map((row) => this.#userRow(...row))),
                this.#card('Role', () => this.#addRole(), 'Permissions', matching(state.roles),
                    roles.map((row) => this.#roleRow(...row))),
                clients && certificatesCard(clients));
        } catch (error) {
            if (isAbort(error)) return;
            if (!isRemote(error)) throw error;
            render(this.#failure, notice('bad', 'Cannot load the users and roles.', error.message,
                error.isDenied && !session.token &&
                    h('div.bar', button('Log in', () => askToLogIn({isRequired: false})))));
        }
    }

    /* ---- rendering ---- */

    #drawTop() {
        const {enabled, isRoot} = this.#state ?? {};

        render(this.#top,
            heading('Users and roles', 'A user has roles, and a role has permissions for keys.',
                enabled && badge('authentication enabled', 'good'),
                isRoot && (enabled
                    ? button('Disable authentication', () => this.#disable(), {class: 'bad'})
                    : button('Enable authentication', () => this.#enable(), {class: 'primary'}))),
            enabled === false && notice('warn', 'Authentication is disabled.',
                'Every client has full access, regardless of these users and roles.'),
            isRoot === false && notice('accent', 'This page shows only your own roles.',
                'Managing users and roles requires the root role.'));
    }

    #card(kind, add, details, names, rows) {
        const {isRoot} = this.#state;
        const columns = isRoot ? [kind, details, 'Actions'] : [kind, details];
        const noun = kind.toLowerCase();

        return card(`${kind}s`, isRoot && button([icon('plus'), `Add ${noun}`], add),
            rows.length > 0
                ? table(columns, rows.map((cells) => cells.slice(0, columns.length)))
                : h('p.muted', `No ${noun}s found.`),
            names.length > rows.length && h('p.muted', `Showing ${count(rows.length)} of `,
                `${count(names.length)} ${noun}s. Use the filter to find the others.`));
    }

    #chip(text, label, revoke) {
        return h('span.chip', h('bdi', text), this.#state.isRoot && revoke &&
            button(icon('cross'), revoke, {class: 'quiet', 'aria-label': label}));
    }

    /** Returns true for the root user or the root role while the node protects them. */
    #isProtected(name) {
        return name === ROOT && this.#state.enabled;
    }

    #userRow(name, roles) {
        const action = (label, act, more) =>
            button(label, act, {'aria-label': `${label}: user ${name}`, ...more});
        const others = this.#state.roles.filter((role) => !roles.includes(role));

        return [
            h('strong', h('bdi', name)),
            h('div.bar', roles.length === 0 && h('span.muted', 'none'), roles.map((role) =>
                this.#chip(role, `Revoke role ${role} from ${name}`,
                    !(role === ROOT && this.#isProtected(name)) &&
                        (() => this.#revokeRole(name, role))))),
            h('div.bar.end',
                action('Grant role', () => this.#grantRole(name, others),
                    {disabled: others.length === 0}),
                action('Set password', () => this.#setPassword(name)),
                action('Delete', () => this.#deleteUser(name),
                    {class: 'bad', disabled: this.#isProtected(name)})),
        ];
    }

    #roleRow(name, permissions) {
        const action = (label, act, more) =>
            button(label, act, {'aria-label': `${label}: role ${name}`, ...more});

        return [
            h('strong', h('bdi', name)),
            h('div.bar',
                permissions.length === 0 && h('span.muted', name === ROOT ? 'full access' : 'none'),
                permissions.map((permission) =>
                    this.#chip(`${TYPES[permission.type]}: ${describe(permission)}`,
                        `Revoke ${describe(permission)} from ${name}`,
                        () => this.#revokePermission(name, permission)))),
            h('div.bar.end',
                name !== ROOT && action('Grant permission', () => this.#grantPermission(name)),
                action('Delete', () => this.#deleteRole(name),
                    {class: 'bad', disabled: this.#isProtected(name)})),
        ];
    }

    /* ---- changes ---- */

    /** Shows a dialog whose act() makes a change and returns a message that describes it. */
    #ask({act, ...dialog}) {
        confirmDialog({
            ...dialog,
            act: async () => {
                try {
                    toast(await act());
                } finally {
                    this.#load();
                }
            },
        });
    }

    /** Asks for confirmation, and then sends a request that takes access away. */
    #askToRemove(verb, what, effect, path, request) {
        this.#ask({
            title: `${verb} ${what}?`,
            body: h('p', effect),
            verb,
            isDangerous: true,
            act: () => call(path, request).then(() => `${verb}d ${what}.`),
        });
    }

    #enable() {
        const exists = this.#state.users.includes(ROOT);
        /* The node does not say whether root has a password, and checks none until it is enabled. */
        const password = passwordFields();
        const addIfMissing = (path, request) => call(path, request).catch((error) => {
            if (error.kind !== 'exists') throw error;
        });

        this.#ask({
            title: 'Enable authentication?',
            body: [
                h('p', 'Clients without credentials will be rejected, and you will have to log ',
                    'in. The user root ', exists ? 'will have' : 'will be created with',
                    ' full access and this password. ',
                    exists && 'To keep its present password instead, run "metastorectl auth enable".'),
                password.fields,
            ],
            verb: 'Enable',
            act: async () => {
                await call(this.#state.users.includes(ROOT) ? 'auth/user/changepw' : 'auth/user/add',
                    {name: ROOT, password: password.read()});
                await addIfMissing('auth/role/add', {name: ROOT});
                await call('auth/user/grant', {user: ROOT, role: ROOT});
                await call('auth/enable');
                return 'Authentication is enabled.';
            },
        });
    }

    #disable() {
        this.#ask({
            title: 'Disable authentication?',
            body: h('p', 'Every client will have full access. Users and roles are kept.'),
            verb: 'Disable',
            isDangerous: true,
            async act() {
                await call('auth/disable');
                session.end();
                return 'Authentication is disabled.';
            },
        });
    }

    #addUser() {
        const name = nameInput({autocomplete: 'off'});
        const password = passwordFields();
        const hasNone = h('input', {type: 'checkbox'});

        hasNone.onchange = () =>
            password.inputs.forEach((input) => input.disabled = hasNone.checked);
        this.#ask({
            title: 'Add a user',
            body: [
                field('Name', name),
                password.fields,
                h('label.check', hasNone, 'No password (logs in only with a client certificate)'),
            ],
            verb: 'Add',
            async act() {
                await call('auth/user/add', hasNone.checked
                    ? {name: nameIn(name), options: {no_password: true}}
                    : {name: nameIn(name), password: password.read()});
                return `Added the user ${nameIn(name)}.`;
            },
        });
    }

    #setPassword(name) {
        const password = passwordFields();

        this.#ask({
            title: `Set the password of ${name}`,
            body: [h('p', 'The user will have to log in again.'), password.fields],
            verb: 'Set password',
            async act() {
                await call('auth/user/changepw', {name, password: password.read()});
                return `Changed the password of ${name}.`;
            },
        });
    }

    #deleteUser(name) {
        this.#askToRemove('Delete', `the user ${name}`, 'The user loses access immediately.',
            'auth/user/delete', {name});
    }

    #grantRole(user, roles) {
        /* List the root role last, so that it is not the default choice. */
        const role = select(roles.toSorted((a, b) => (a === ROOT) - (b === ROOT))
            .map((name) => [name, name]));

        this.#ask({
            title: `Grant a role to ${user}`,
            body: field('Role', role),
            verb: 'Grant',
            async act() {
                await call('auth/user/grant', {user, role: role.value});
                return `Granted the role ${role.value} to ${user}.`;
            },
        });
    }

    #revokeRole(name, role) {
        this.#askToRemove('Revoke', `the role ${role} from ${name}`,
            'The user loses the permissions of this role immediately.',
            'auth/user/revoke', {name, role});
    }

    #addRole() {
        const name = nameInput({autocomplete: 'off'});

        this.#ask({
            title: 'Add a role',
            body: field('Name', name),
            verb: 'Add',
            async act() {
                await call('auth/role/add', {name: nameIn(name)});
                return `Added the role ${nameIn(name)}.`;
            },
        });
    }

    #deleteRole(role) {
        this.#askToRemove('Delete', `the role ${role}`, 'The role is revoked from all users.',
            'auth/role/delete', {role});
    }

    #grantPermission(name) {
        const type = select(Object.entries(TYPES));
        const scope = select(Object.keys(SCOPES).map((text) => [text, text]));
        const key = nameInput({class: 'mono'});
        const end = nameInput({class: 'mono', required: false, placeholder: 'no end'});
        const keyField = field('Key or prefix', key, 'Use \\xNN for arbitrary bytes.');
        const endField = field('End of the range', end, 'This key is not included.');

        scope.onchange = () => {
            keyField.hidden = key.disabled = scope.value === 'All keys';
            endField.hidden = scope.value !== 'A range of keys';
        };
        scope.onchange();
        this.#ask({
            title: `Grant a permission to ${name}`,
            body: [field('Access', type), field('Applies to', scope), keyField, endField],
            verb: 'Grant',
            async act() {
                const keys = SCOPES[scope.value](parseKey(key.value), parseKey(end.value));

                if (keys.end > MIN_KEY && keys.end <= keys.key) {
                    throw new Error('The end of the range must sort after its first key.');
                }
                /* A grant replaces the role's permission for the same keys. */
                const old = (await permissionsOf(name)).find((each) => describe(each) === describe(keys));
                const permType = old && old.type !== type.value ? 'READWRITE' : type.value;

                await call('auth/role/grant', {name, perm: {permType, ...keysOf(old ?? keys)}});
                return `Granted access to ${describe(keys)} to ${name}.` +
                    (permType === type.value ? '' : ' With its earlier permission, it may read and write.');
            },
        });
    }

    #revokePermission(role, permission) {
        this.#askToRemove('Revoke', `access to ${describe(permission)} from ${role}`,
            'The users of this role lose the permission immediately.',
            'auth/role/revoke', {role, ...keysOf(permission)});
    }
}

export function openUsers(element, signal) {
    new Users(element, signal).run();
}
