/*
 * editor: one value, as text, JSON or bytes. Looking at it in another form never changes it.
 */
import * as bytes from './bytes.js';
import {h, render} from './dom.js';
import {size} from './format.js';
import {button, choice} from './widgets.js';

/** A text field takes seconds to lay out megabytes, so more is shown only on request. */
const LETTERS_SHOWN = 50000;
const ROWS = {min: 4, max: 18};

/* In the order of preference. parse gets what was typed, and the value that it began as. */
const FORMS = {
    JSON: {
        suits: (value) => bytes.isJson(bytes.toText(value)),
        show: (value) => bytes.indentJson(bytes.toText(value)),
        parse(text, original) {
            JSON.parse(text);
            const wasOneLine = !original.trimEnd().includes('\n');

            return FORMS.Text.parse(wasOneLine ? bytes.compactJson(text) : text, original);
        },
    },
    Text: {
        /* A text field makes every end of a line \n, which can be undone only if all were alike. */
        suits: (value) => bytes.toText(value) !== null &&
            !(value.includes('\r') && /\r(?!\n)|(?<!\r)\n/.test(value)),
        show: bytes.toText,
        parse: (text, original) =>
            bytes.fromText(original.includes('\r\n') ? text.replaceAll('\n', '\r\n') : text),
    },
    Bytes: {suits: () => true, show: bytes.toHex, parse: bytes.fromHex},
};

export class Editor {
    #forms = h('div');
    #size = h('span.muted.grow');
    #tools = h('div.bar', this.#forms, this.#size,
        button('Download', () => this.#download(), {class: 'quiet'}));
    #note = h('div.bar.muted');
    #field = h('textarea.mono', {'aria-label': 'Value', spellcheck: 'false'});
    #value = '';
    #form = null;
    #isTouched = false;

    element = h('div.stack.tight', this.#tools, this.#field, this.#note);
    onedit = null;

    constructor() {
        this.#field.oninput = () => {
            this.#isTouched = true;
            this.#field.setCustomValidity('');
            render(this.#size);
            this.onedit();
        };
    }

    /** The value; or null, and the field says what is wrong with it. */
    read() {
        if (!this.#isTouched) return this.#value;
        try {
            return FORMS[this.#form].parse(this.#field.value, this.#value);
        } catch (error) {
            this.#field.setCustomValidity(error.message);
            this.#field.reportValidity();
            return null;
        }
    }

    show(value, {form = this.#form, letters = LETTERS_SHOWN} = {}) {
        const forms = Object.keys(FORMS).filter((name) => FORMS[name].suits(value));

        this.#value = value;
        this.#form = forms.includes(form) ? form : forms[0];
        this.#isTouched = false;
        const text = FORMS[this.#form].show(value);
        const isCut = text.length > letters;

        this.#field.value = text.slice(0, letters);
        this.#field.readOnly = isCut;
        this.#field.rows = Math.max(ROWS.min, isCut ? ROWS.max : text.split('\n', ROWS.max).length);
        this.#field.setCustomValidity('');
        render(this.#forms, choice('Show as', forms, this.#form, (name) => this.#switchTo(name)));
        render(this.#size, size(value.length));
        render(this.#note, isCut && ['This is only the beginning.',
            button('Show and edit all', () => this.show(value, {letters: Infinity}))]);
    }

    #switchTo(form) {
        if (this.#isTouched && this.#form === 'JSON' && form === 'Text') {
            /* The way to store what is no JSON any more. */
            this.show(FORMS.Text.parse(this.#field.value, this.#value), {form});
            return;
        }
        const value = this.read();

        if (value !== null) this.show(value, {form});
    }

    #download() {
        const value = this.read();

        if (value === null) return;
        const href = URL.createObjectURL(new Blob([bytes.toArray(value)]));

        h('a', {href, download: 'value.bin'}).click();
        URL.revokeObjectURL(href);
    }
}
