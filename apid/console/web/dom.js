/*
 * Creates DOM elements and updates them in place. Strings are always inserted as text, never as
 * HTML.
 */

const nodesOf = (children) => children.flat(Infinity).filter((child) => child || child === 0);

function fill(element, attributes, children) {
    for (const [name, value] of Object.entries(attributes)) {
        if (name.startsWith('on')) {
            element[name] = value;
        } else if (typeof value === 'boolean' && !name.startsWith('aria-')) {
            element.toggleAttribute(name, value);
        } else if (value !== undefined) {
            element.setAttribute(name, value);
        }
    }
    element.append(...nodesOf(children));
    return element;
}

/**
 * Creates an element, as in h('p.note', {id: 'x'}, ...children). Children may be nested arrays.
 * false, null and '' are skipped.
 */
export function h(selector, ...rest) {
    const [tag, ...classes] = selector.split('.');
    const attributes = rest[0]?.constructor === Object ? rest.shift() : {};
    const element = fill(document.createElement(tag), attributes, rest);

    element.classList.add(...classes);
    return element;
}

export function svg(tag, attributes, ...children) {
    return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);
}

function patch(old, fresh) {
    if (old.nodeName !== fresh.nodeName) {
        old.replaceWith(fresh);
    } else if (old instanceof Text) {
        if (old.data !== fresh.data) old.data = fresh.data;
    } else {
        for (const name of old.getAttributeNames()) {
            if (!fresh.hasAttribute(name)) old.removeAttribute(name);
        }
        for (const {name, value} of fresh.attributes) {
            if (old.getAttribute(name) !== value) old.setAttribute(name, value);
        }
        old.onclick = fresh.onclick;
        render(old, [...fresh.childNodes]);
    }
}

/**
 * Updates parent to match children, reusing the existing elements so that focus, selection and a
 * click in progress survive the redraw. onclick is the only handler that is updated, so do not
 * render input fields with this function. An element with data-identity is reused only for the same
 * identity, so that its buttons keep their meaning when rows are inserted before it.
 */
export function render(parent, ...children) {
    const fresh = nodesOf(children).map((child) => child instanceof Node ? child : new Text(child));
    const old = [...parent.childNodes];
    let used = 0;

    for (const node of fresh) {
        const next = old[used] ?? null;

        if (next && next.dataset?.identity === node.dataset?.identity) patch(old[used++], node);
        else parent.insertBefore(node, next);
    }
    old.slice(used).forEach((node) => node.remove());
}
