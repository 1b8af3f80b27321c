/*
 * Converts keys and values between bytes, text, hex, URL and JSON forms. Uses no I/O or DOM.
 *
 * "Bytes" are strings with one character per byte, as returned by atob(). They sort in the store's
 * key order, can be used as Map keys, and need not be valid UTF-8.
 */

const HEX = Array.from({length: 256}, (_, code) => code.toString(16).padStart(2, '0'));

const decoder = new TextDecoder('utf-8', {fatal: true, ignoreBOM: true});
export const hexOf = (byte) => HEX[byte.charCodeAt(0)];
const byteOf = (hex) => String.fromCharCode(parseInt(hex, 16));
const escaped = (bytes) => bytes.replace(/./gs, (byte) => `\\x${hexOf(byte)}`);

export const toArray = (bytes) => new Uint8Array(bytes.length).map((_, i) => bytes.charCodeAt(i));
export const fromArray = (array) => Array.from(array, (code) => String.fromCharCode(code)).join('');
export const fromText = (text) => fromArray(new TextEncoder().encode(text));

/** Decodes UTF-8. Returns null if the bytes are invalid. */
function decode(bytes) {
    try {
        return /[\x80-\xff]/.test(bytes) ? decoder.decode(toArray(bytes)) : bytes;
    } catch {
        return null;
    }
}

/** Returns the bytes as text, or null for invalid UTF-8 or binary control characters. */
export const toText = (bytes) => /[\0-\x08\x0b\x0c\x0e-\x1f]/.test(bytes) ? null : decode(bytes);

export const toHex = (bytes) =>
    bytes.replace(/./gs, (byte, at) => hexOf(byte) + (at % 16 === 15 ? '\n' : ' ')).trimEnd();

export function fromHex(text) {
    /* Check each group, because two stray digits would shift all digits between them. */
    if (/[^0-9a-f\s]/i.test(text) || text.split(/\s+/).some(({length}) => length % 2 !== 0)) {
        throw new Error('Enter bytes as pairs of hexadecimal digits.');
    }
    return text.replace(/\s/g, '').replace(/../g, byteOf);
}

/**
 * Formats a key for display. Invalid UTF-8 and invisible characters become \xNN, so that no part of
 * a key is hidden.
 */
export const showKey = (key) =>
    key.replace(/[\xc2-\xf4][\x80-\xbf]{1,3}|[^ -~]|\\(?=x)/g, (bytes) => {
        const text = decode(bytes);

        return text === null || /[\p{C}\p{Z}\\]/u.test(text) ? escaped(bytes) : text;
    });

export const parseKey = (text) =>
    fromText(text).replace(/\\x([0-9a-fA-F]{2})/g, (_, hex) => byteOf(hex));

/**
 * Returns a case-insensitive predicate for keys that contain text, literally or in escaped form.
 */
export function filterFor(text) {
    /* Fold to upper case, because the lower case of a Greek sigma depends on the next letter. */
    const fold = (letters) => letters.toUpperCase().normalize().replaceAll('\u0130', 'I');
    const variants = [text, showKey(fromText(text))].map(fold);

    return (key) => {
        const name = fold(showKey(key));

        return variants.some((variant) => name.includes(variant));
    };
}

export const toUrl = (bytes) => bytes.replace(/[^\w/.~-]/g, (byte) => `%${hexOf(byte)}`);
export const fromUrl = (text) => text.replace(/%([0-9a-f]{2})/gi, (_, hex) => byteOf(hex));

/* JSON is reformatted token by token, because JSON.parse() would round large numbers. */
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;
const INDENTS_MAX = 20;

export function isJson(text) {
    try {
        JSON.parse(text);
        return /^\s*[{[]/.test(text);
    } catch {
        return false;
    }
}

export const compactJson = (text) => text.match(JSON_TOKEN).join('');

export function indentJson(text) {
    const opens = (token) => token === '{' || token === '[';
    const closes = (token) => token === '}' || token === ']';
    const line = (indents) => `\n${'  '.repeat(Math.min(indents, INDENTS_MAX))}`;
    let depth = 0;

    return text.match(JSON_TOKEN).map((token, i, tokens) => {
        if (opens(token) && !closes(tokens[i + 1])) return token + line(++depth);
        if (closes(token) && !opens(tokens[i - 1])) return line(--depth) + token;
        if (token === ',') return token + line(depth);
        return token === ':' ? ': ' : token;
    }).join('');
}
