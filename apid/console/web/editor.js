/*
 * Shows one value as an object of Kubernetes, JSON, text or a hex dump, and edits it as JSON, text or
 * hex digits. Switching the format never changes the value, and an edit changes only the edited bytes.
 */
import * as bytes from './bytes.js';
import {h, render} from './dom.js';
import {size} from './format.js';
import {HexDump} from './hex.js';
import {objectText} from './objects.js';
import {jsonView, textView} from './views.js';
import {button, choice} from './widgets.js';

/** A textarea takes seconds to lay out megabytes, so longer values are shown only on request. */
const CHARS_SHOWN = 50000;
const ROWS = {min: 4, max: 18};

/** Converts a view of views.js to one of bytes. */
function viewOf(create, value) {
    const view = create(bytes.toText(value));

    return {...view, apply: (edited) => bytes.fromText(view.apply(edited))};
}

/*
 * The formats, in order of preference. view() returns {text, apply}: the text to show, which may end
 * after maxChars + 1 characters, and a function that converts the edited text to the new value.
 */
const FORMATS = {
    Object: {
        suits: (value) => objectText(value) !== null,
        view: (value) => ({text: objectText(value) ?? ''}),
        isReadOnly: true,
    },
    JSON: {
        suits: (value) => bytes.isJson(bytes.toText(value)),
        view: (value) => viewOf(jsonView, value),
        check: JSON.parse,
    },
    Text: {
        suits: (value) => bytes.toText(value) !== null,
        view: (value) => viewOf(textView, value),
    },
    /* The dump is read-only, so its offsets and its text column can never end up in the value. */
    'Hex dump': {suits: () => true, view: () => ({text: ''}), isDump: true},
    'Edit hex': {
        suits: () => true,
        view: (value, maxChars) =>
            ({text: bytes.toHex(value.slice(0, maxChars)), apply: bytes.fromHex}),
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
    #view = null;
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
    read({checksSyntax = true} = {}) {
        if (!this.#isDirty) return this.#value;
        try {
            if (checksSyntax) FORMATS[this.#format].check?.(this.#field.value);
            return this.#view.apply(this.#field.value);
        } catch (error) {
            this.#field.setCustomValidity(error.message);
            this.#field.reportValidity();
            return null;
        }
    }

    /** Returns true if the editor holds exactly this value. Shows no validation error. */
    holds(value) {
        try {
            return (this.#isDirty ? this.#view.apply(this.#field.value) : this.#value) === value;
        } catch {
            return false; /* The input is no value at all. */
        }
    }

    show(value, {format = this.#format, maxChars = CHARS_SHOWN} = {}) {
        const formats = Object.keys(FORMATS).filter((name) => FORMATS[name].suits(value));

        this.#value = value;
        this.#format = formats.includes(format) ? format : formats[0];
        this.#isDirty = false;
        const {view, isDump = false, isReadOnly = false} = FORMATS[this.#format];
        const {text, isIndented} = this.#view = view(value, maxChars);
        const isTruncated = text.length > maxChars;

        this.#field.hidden = isDump;
        this.#dump.element.hidden = !isDump;
        if (isDump) this.#dump.show(value);
        this.#field.value = text.slice(0, maxChars);
        this.#field.readOnly = isTruncated || isReadOnly;
        this.#field.rows =
            Math.max(ROWS.min, isTruncated ? ROWS.max : text.split('\n', ROWS.max).length);
        this.#field.setCustomValidity('');
        render(this.#formats,
            choice('Show as', formats, this.#format, (name) => this.#switchTo(name)));
        render(this.#size, size(value.length));
        render(this.#note, isTruncated && ['Only the start of the value is shown.',
            button(isReadOnly ? 'Show all' : 'Show and edit all', () => this.show(value, {maxChars: Infinity}))],
        isReadOnly && !isTruncated && 'Stored by Kubernetes. Fields without a known name show their number.',
        isIndented && !isTruncated && 'Indented for display. The value stays on one line.');
    }

    #switchTo(format) {
        /* The user may save text that is no longer JSON. */
        const value = this.read({checksSyntax: format !== 'Text'});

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
