/*
 * The text of Kubernetes' objects, which the node decodes. Drawing cannot wait for a response, so a
 * screen first loads the texts of the values that it is about to show.
 */
import {call} from './api.js';

const BATCH_VALUES = 100;
const BATCH_BYTES = 256 * 1024;
const CACHE_BYTES = 32 * 1024 * 1024;

/** @type {Map<string, string>} By value, oldest first. The text is '' for a malformed object. */
const texts = new Map();
let cachedBytes = 0;

/** @type {(value: string, text: string) => void} */
function remember(value, text) {
    if (!texts.has(value)) cachedBytes += value.length + text.length;
    texts.set(value, text);
    for (const [old, oldText] of texts) {
        if (cachedBytes <= CACHE_BYTES) break;
        texts.delete(old);
        cachedBytes -= old.length + oldText.length;
    }
}

/**
 * Loads the texts of those values that are objects.
 * @param {(string | undefined)[]} values
 * @param {AbortSignal} signal
 */
export async function describe(values, signal) {
    const wanted = [...new Set(values)].filter((value) => value !== undefined).filter((value) =>
        (value.startsWith('k8s\0') || value.startsWith('k8s:enc:')) && !texts.has(value));

    while (wanted.length > 0) {
        let bytes = 0;
        const end = wanted.findIndex((value, i) =>
            (bytes += value.length) > BATCH_BYTES && i > 0 || i === BATCH_VALUES);
        const batch = wanted.splice(0, end < 0 ? wanted.length : end);
        const response = await call('admin/describe', {values: batch.map((value) => btoa(value))}, {signal});

        batch.forEach((value, i) => remember(value, response.texts[i]));
    }
}

/** @type {(value: string) => string | null} Returns the text that describe() has loaded. */
export const objectText = (value) => value.startsWith('k8s') && texts.get(value) || null;
