/*
 * Hex dumps in the layout of `hexdump -C`: an offset, the bytes in hex, and the bytes as text.
 */
import {hexOf} from './bytes.js';
import {h, render} from './dom.js';
import {pager, pageStart} from './widgets.js';

/** Only one page is formatted at a time, so the cost does not depend on the size of the value. */
const PAGE_BYTES = 4096;
const GROUP_BYTES = 8;

/** Returns the number of bytes per line that fits the window. */
export const lineBytes = () => innerWidth < 1120 ? GROUP_BYTES : 2 * GROUP_BYTES;

/** Returns the content of the line that starts at offset from. isMarked(offset) marks a byte. */
export function dumpLine(value, from, width, isMarked = () => false) {
    const bytes = [...value.slice(from, from + width)];
    const cell = (text, i) => isMarked(from + i) ? h('mark', text) : text;
    const digits = Array.from({length: width}, (_, i) =>
        [i % GROUP_BYTES === 0 ? '  ' : ' ', i < bytes.length ? cell(hexOf(bytes[i]), i) : '  ']);
    const text = bytes.map((byte, i) => cell(/[ -~]/.test(byte) ? byte : '.', i));
    const line = h('span',
        h('span.muted', from.toString(16).padStart(8, '0')), digits, '  |', text, '|');

    line.normalize();
    return line;
}

/** A read-only hex dump of one value, with paging and a field for jumping to an offset. */
export class HexDump {
    #value = '';
    #start = 0;
    #width = 0;
    #lines = h('div.dump.hex.mono', {role: 'group', 'aria-label': 'Hex dump', tabindex: 0});
    #pager = h('div');
    #offset = h('input.mono', {spellcheck: 'false', autocapitalize: 'off'});
    #jump = h('label.bar.offset.muted', 'Go to offset (hex)', this.#offset);

    element = h('div.stack.tight', this.#lines, this.#pager, this.#jump);

    constructor() {
        this.#offset.oninput = () => {
            const offset = parseInt(this.#offset.value, 16);

            if (offset >= 0) this.#goTo(Math.min(offset, this.#value.length - 1));
        };
        new ResizeObserver(() => {
            if (this.#width !== lineBytes()) requestAnimationFrame(() => this.#draw());
        }).observe(this.#lines);
    }

    /** Shows value, at the same position as the previous value if possible. */
    show(value) {
        this.#value = value;
        this.#start = pageStart(this.#start, PAGE_BYTES, value.length);
        this.#draw();
    }

    #goTo(offset) {
        this.#start = offset - offset % PAGE_BYTES;
        this.#draw();
        const {children} = this.#lines;
        const line = children[Math.floor((offset - this.#start) / this.#width)];

        this.#lines.scrollTop = line.offsetTop - children[0].offsetTop;
    }

    #draw() {
        const page = {start: this.#start, perPage: PAGE_BYTES, total: this.#value.length};
        const width = this.#width = lineBytes();
        const length = Math.ceil(Math.min(PAGE_BYTES, page.total - page.start) / width);

        render(this.#lines, length === 0 && h('div.muted', 'The value is empty.'), Array.from(
            {length}, (_, i) => h('div', dumpLine(this.#value, page.start + i * width, width))));
        render(this.#pager, pager('bytes', page, (start) => this.#goTo(start)));
        this.#jump.hidden = page.total <= PAGE_BYTES;
    }
}
