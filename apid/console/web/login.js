/*
 * The login dialog, and the user's name and logout button in the page header.
 */
import {authenticate} from './api.js';
import {h} from './dom.js';
import {session} from './session.js';
import {button, confirmDialog, field, icon} from './widgets.js';

export const nameInput = (attributes) =>
    h('input', {required: true, autocapitalize: 'off', spellcheck: 'false', ...attributes});

/** Shows the login dialog. If isRequired is true, it hides the page and cannot be dismissed. */
export function askToLogIn({isRequired}) {
    const hasExpired = session.user !== null;
    const name = nameInput({autocomplete: 'username', value: session.user ?? ''});
    const password = h('input',
        {type: 'password', required: true, autocomplete: 'current-password'});

    confirmDialog({
        title: 'Log in to metastore',
        body: [
            hasExpired && h('p', 'Your session has ended. Log in again to continue.'),
            field('User', name),
            field('Password', password),
        ],
        verb: 'Log in',
        isRequired,
        async act() {
            const user = name.value;

            if (!session.begin(user, await authenticate(user, password.value))) {
                /* Nothing that the previous user saw or started may carry over. */
                location.reload();
                throw new Error('The page must be reloaded to switch to another user.');
            }
        },
    });
    if (hasExpired) password.focus();
}

function logOut() {
    session.end();
    location.reload();
}

/** Returns the header's content for the current session. */
export const account = () => session.token && [
    h('span.user', icon('user'), h('bdi', session.user)),
    button('Log out', logOut, {class: 'quiet'}),
];
