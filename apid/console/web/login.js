/*
 * The login dialog, and the user's name and logout button in the page header.
 */
import {authenticate} from './api.js';
import {h} from './dom.js';
import {session} from './session.js';
import {button, confirmDialog, field, icon} from './widgets.js';

export const nameInput = (attributes) =>
    h('input', {required: true, autocapitalize: 'off', spellcheck: 'false', ...attributes});

const logOutButton = () => button('Log out', () => session.logOut(), {class: 'quiet'});

/** Shows the login dialog. If isRequired is true, it hides the page and cannot be dismissed. */
export function askToLogIn({isRequired}) {
    const hasExpired = session.user !== null;
    const name = nameInput({autocomplete: 'username', value: session.user ?? ''});
    const password = h('input',
        {type: 'password', required: true, autocomplete: 'current-password'});

    confirmDialog({
        title: 'Log in to metastore',
        body: [
            hasExpired && h('div.bar',
                h('p.grow', 'Your session has ended. Log in again to continue.'), logOutButton()),
            field('User', name),
            field('Password', password),
        ],
        verb: 'Log in',
        isRequired,
        async act() {
            const logIn = async (user) => session.begin(user, await authenticate(user, password.value));

            /* Keyboards add spaces, but another client may have created a name that has them. */
            await logIn(name.value).catch((error) => {
                if (name.value === name.value.trim()) throw error;
                return logIn(name.value.trim());
            });
        },
    });
    if (hasExpired) password.focus();
}

/** Returns the header's content for the current session. */
export const account = () => session.token && [
    h('span.user', icon('user'), h('bdi', session.user)),
    logOutButton(),
];
