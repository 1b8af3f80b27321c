/*
 * The logged-in user and the token. Both are kept in sessionStorage, so they survive a reload but
 * end with the tab. The password is never stored.
 *
 * A loaded page acts for one user only. A logout, or a login as somebody else, closes the page and
 * loads a new one, so no module has to forget anything. A page that has worked without a login, as
 * with a client certificate, has a user too.
 *
 * Events: 'change' when the token changes, 'required' when the user must log in, 'login' after a
 * login (detail.isFirst is true if no user was logged in before), 'denied' when the node denies a
 * request, and 'close' when the page must stop showing anything.
 */

function store(values) {
    for (const [name, value] of Object.entries(values)) {
        if (value === null) sessionStorage.removeItem(name);
        else sessionStorage.setItem(name, value);
    }
}

/** Returns the URL of the current screen without its argument, which may be the name of a key. */
const bareUrl = () => location.pathname + location.hash.split(':')[0];

class Session extends EventTarget {
    /** The name of the user, or null. It is kept after the token has expired. */
    user = sessionStorage.getItem('user');
    /** A rejected token is kept too. Without it, a request could count as a certificate's user. */
    token = sessionStorage.getItem('token');
    /** True once the node has carried out a call for this page. */
    isUsed = false;
    isClosed = false;
    #login = null;

    constructor() {
        super();
        this.#enterUrl();
        addEventListener('popstate', () => this.isClosed ? location.reload() : this.#enterUrl());
        /* Firefox clears the state without a popstate event if a link leads to the current URL. */
        window.navigation?.addEventListener('currententrychange', () => setTimeout(() => {
            if (history.state === null && !this.isClosed) this.#enterUrl();
        }));
        addEventListener('pageshow', () => {
            /* The Back button can revive a page whose session has ended in a later page. */
            if (this.isClosed || sessionStorage.getItem('token') !== this.token) this.#close();
        });
    }

    /** Marks the history entry as this user's. If it was another user's, clears it first. */
    #enterUrl() {
        const isForeign = history.state !== null && history.state.user !== this.user;

        history.replaceState({user: this.user}, '', isForeign ? bareUrl() : location.href);
    }

    #set(values) {
        Object.assign(this, values);
        store(values);
        history.replaceState({user: this.user}, '');
        this.dispatchEvent(new Event('change'));
    }

    /** The user can cancel a reload, so the page must be harmless without it. */
    #close() {
        this.isClosed = true;
        history.replaceState(null, '', bareUrl());
        this.dispatchEvent(new Event('close'));
        location.reload();
    }

    /**
     * Returns the token for a request (null for none). Waits while a login is required, and forever
     * if the page is closed.
     */
    async credentials() {
        await this.#login?.promise;
        return this.isClosed ? new Promise(() => {}) : this.token;
    }

    /** Demands a login, unless the token that the node has rejected was replaced in the meantime. */
    reject(token) {
        if (token !== this.token || this.#login || this.isClosed) return;
        this.#login = Promise.withResolvers();
        this.dispatchEvent(new Event('required'));
    }

    /** Continues with a new token, or hands it to a new page if this one is another user's. */
    begin(user, token) {
        const isFirst = this.user === null;

        if (isFirst ? this.isUsed : user !== this.user) {
            store({user, token});
            this.#close();
            return;
        }
        this.#set({user, token});
        this.#login?.resolve();
        this.#login = null;
        this.dispatchEvent(new CustomEvent('login', {detail: {isFirst}}));
    }

    logOut() {
        store({user: null, token: null});
        this.#close();
    }

    /** Continues without a user, because authentication is disabled. */
    end() {
        this.#set({user: null, token: null});
    }
}

export const session = new Session();
