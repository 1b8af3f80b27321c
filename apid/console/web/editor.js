/*
 * Shows one value as JSON, text or a hex dump, and edits it as JSON, text or hex digits. Switching
 * the format never changes the value.
 */
import * as bytes from './bytes.js';
import {h, render} from './dom.js';
import {size} from './format.js';
import {HexDump} from './hex.js';
import {button, choice} from './widgets.js';

/** A textarea takes seconds to lay out megabytes, so longer values are shown only on request. */
const CHARS_SHOWN = 50000;
const ROWS = {min: 4, max: 18};

/*
 * The formats, in order of preference. show() may omit what follows the first maxChars + 1
 * characters. parse() gets the edited text and the original value.
 */
const FORMATS = {
    JSON: {
        suits: (value) => bytes.isJson(bytes.toText(value)),
        show: (value) => bytes.indentJson(bytes.toText(value)),
        parse(text, original) {
            JSON.parse(text);
            const wasOneLine = !original.trimEnd().includes('\n');

            return FORMATS.Text.parse(wasOneLine ? bytes.compactJson(text) : text, original);
        },
    },
    Text: {
        /* A textarea converts line endings to \n. That is reversible only if they were uniform. */
        suits: (value) => bytes.toText(value) !== null &&
            !(value.includes('\r') && /\r(?!\n)|(?<!\r)\n/.test(value)),
        show: bytes.toText,
        parse: (text, original) =>
            bytes.fromText(original.includes('\r\n') ? text.replaceAll('\n', '\r\n') : text),
    },
    /* The dump is read-only, so its offsets and its text column can never end up in the value. */
    'Hex dump': {suits: () => true, show: () => '', isDump: true},
    'Edit hex': {
        suits: () => true,
        show: (value, maxChars) => bytes.toHex(value.slice(0, maxChars)),
        parse: bytes.fromHex,
    },
};

export class Editor {
    #formats = h('div');
    #size = h('span.muted.grow');
    #tools = h('div.bar', this.#formats, this.#size,
        button('Download', () => this.#download(), {class: 'quiet'}));
    #note = h('div.bar.muted');
    #field = h('textarea.mono', {'aria-label': 'Value', spellcheck: 'false'});
    #dump = new HexDump();
    #value = '';
    #format = null;
    #isDirty = false;

    element = h('div.stack.tight', this.#tools, this.#field, this.#dump.element, this.#note);
    onedit = null;

    constructor() {
        this.#field.oninput = () => {
            this.#isDirty = true;
            this.#field.setCustomValidity('');
            render(this.#size);
            this.onedit();
        };
    }

    /** Returns the value. If the input is invalid, shows a validation error and returns null. */
    read() {
        if (!this.#isDirty) return this.#value;
        try {
            return FORMATS[this.#format].parse(this.#field.value, this.#value);
        } catch (error) {
            this.#field.setCustomValidity(error.message);
            this.#field.reportValidity();
            return null;
        }
    }

    show(value, {format = this.#format, maxChars = CHARS_SHOWN} = {}) {
        const formats = Object.keys(FORMATS).filter((name) => FORMATS[name].suits(value));

        this.#value = value;
        this.#format = formats.includes(format) ? format : formats[0];
        this.#isDirty = false;
        const {show, isDump = false} = FORMATS[this.#format];
        const text = show(value, maxChars);
        const isTruncated = text.length > maxChars;

        this.#field.hidden = isDump;
        this.#dump.element.hidden = !isDump;
        if (isDump) this.#dump.show(value);
        this.#field.value = text.slice(0, maxChars);
        this.#field.readOnly = isTruncated;
        this.#field.rows =
            Math.max(ROWS.min, isTruncated ? ROWS.max : text.split('\n', ROWS.max).length);
        this.#field.setCustomValidity('');
        render(this.#formats,
            choice('Show as', formats, this.#format, (name) => this.#switchTo(name)));
        render(this.#size, size(value.length));
        render(this.#note, isTruncated && ['Only the start of the value is shown.',
            button('Show and edit all', () => this.show(value, {maxChars: Infinity}))]);
    }

    #switchTo(format) {
        if (this.#isDirty && this.#format === 'JSON' && format === 'Text') {
            /* Skip JSON validation, so that the user can save text that is no longer JSON. */
            this.show(FORMATS.Text.parse(this.#field.value, this.#value), {format});
            return;
        }
        const value = this.read();

        if (value !== null) this.show(value, {format});
    }

    #download() {
        const value = this.read();

        if (value === null) return;
        const href = URL.createObjectURL(new Blob([bytes.toArray(value)]));

        h('a', {href, download: 'value.bin'}).click();
        URL.revokeObjectURL(href);
    }
}
