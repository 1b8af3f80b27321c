/*
 * The logged-in user and the token. Both are kept in sessionStorage, so they survive a reload but
 * end with the tab. The password is never stored.
 *
 * Events: 'change' when the token changes, 'required' when the user must log in, 'login' after a
 * login (detail.isFirst is true if no user was logged in before), and 'denied' when the node denies
 * a request.
 */

class Session extends EventTarget {
    /** The name of the user, or null. It is kept after the token has expired. */
    user = sessionStorage.getItem('user');
    token = sessionStorage.getItem('token');
    #login = null;
    #endLogin = null;

    #set(values) {
        Object.assign(this, values);
        for (const [name, value] of Object.entries(values)) {
            if (value === null) sessionStorage.removeItem(name);
            else sessionStorage.setItem(name, value);
        }
        this.dispatchEvent(new Event('change'));
    }

    /**
     * Handles a request that was rejected because of its token (null for none). Resolves when the
     * request should be sent again. The request is first repeated without a token, because
     * authentication may have been disabled.
     */
    async renew(rejectedToken) {
        if (rejectedToken !== this.token) return;
        if (this.token) {
            this.#set({token: null});
            return;
        }
        this.#login ??= new Promise((resolve) => {
            this.#endLogin = resolve;
            this.dispatchEvent(new Event('required'));
        });
        await this.#login;
    }

    /** Stores a new token. Returns false if the page must be reloaded because the user changed. */
    begin(user, token) {
        const previous = this.user;

        this.#set({user, token});
        if (previous !== null && previous !== user) return false;
        this.dispatchEvent(new CustomEvent('login', {detail: {isFirst: previous === null}}));
        this.#endLogin?.();
        this.#login = null;
        return true;
    }

    end() {
        this.#set({user: null, token: null});
    }
}

export const session = new Session();
