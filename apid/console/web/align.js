/*
 * Finds the differences between two lists with Myers's algorithm, at a bounded cost. Uses no I/O or
 * DOM.
 */

/** The search takes memory in proportion to the square of the number of edits. */
const EDITS_MAX = 2000;
const STEPS_MAX = 2e7;

/**
 * @typedef {{from: number, to: number}} Range The indexes from `from` up to, but excluding, `to`.
 * @typedef {[Range, Range]} Change A range of the old list, and what replaces it in the new one.
 * @typedef {[number, number]} Pair The indexes of an item in the old and in the new list.
 */

/**
 * Returns where the furthest path with one more edit enters a diagonal, and from which diagonal.
 * @param {Int32Array} ends For each diagonal, the index in the old list at which its path ends.
 * @param {number} slot The number of deletions in the new path, which identifies its diagonal.
 * @returns {{start: number, source: number}}
 */
function extend(ends, slot) {
    const isInsertion = slot === 0 || slot < ends.length && ends[slot - 1] < ends[slot];

    return isInsertion
        ? {start: ends[slot] ?? 0, source: slot} : {start: ends[slot - 1] + 1, source: slot - 1};
}

/**
 * Returns the matches on the path that ends in a slot of the last round, in ascending order.
 * @param {Int32Array[]} rounds The ends of the paths with -1 (there are none), 0, 1, … edits.
 * @param {number} slot
 * @returns {Pair[]}
 */
function matchesOn(rounds, slot) {
    /** @type {Pair[]} */
    const pairs = [];

    for (let edits = rounds.length - 2; edits >= 0; edits--) {
        const {start, source} = extend(rounds[edits], slot);

        for (let i = rounds[edits + 1][slot] - 1; i >= start; i--) {
            pairs.push([i, i + edits - 2 * slot]);
        }
        slot = source;
    }
    return pairs.reverse();
}

/**
 * Returns a longest common subsequence, or null if finding it costs too much.
 * @param {string[]} a
 * @param {string[]} b
 * @returns {Pair[] | null}
 */
function commonItems(a, b) {
    const rounds = [new Int32Array()];
    let steps = 0;

    for (let edits = 0; edits <= EDITS_MAX && steps <= STEPS_MAX; edits++) {
        const ends = new Int32Array(edits + 1);

        rounds.push(ends);
        for (let slot = 0; slot <= edits && steps <= STEPS_MAX; slot++) {
            let i = extend(rounds[edits], slot).start;
            let j = i + edits - 2 * slot;

            while (i < a.length && j < b.length && a[i] === b[j]) i++, j++, steps++;
            ends[slot] = i;
            if (i >= a.length && j >= b.length) return matchesOn(rounds, slot);
        }
    }
    return null;
}

/**
 * Returns the indexes of the items that also occur in the other list.
 * @param {string[]} items
 * @param {string[]} other
 * @returns {number[]}
 */
function sharedWith(items, other) {
    const known = new Set(other);

    return [...items.keys()].filter((i) => known.has(items[i]));
}

/**
 * Returns the smallest changes that turn a into b, in order. If finding them costs too much, returns
 * one change that spans all differences, and isExact is false unless it only inserts or deletes.
 * @param {string[]} a
 * @param {string[]} b
 * @returns {{changes: Change[], isExact: boolean}}
 */
export function align(a, b) {
    /* Items that only one list has cannot match, so they need not count as edits. */
    const [inA, inB] = [sharedWith(a, b), sharedWith(b, a)];
    const pairs = commonItems(inA.map((i) => a[i]), inB.map((j) => b[j]));
    /** @type {Change[]} */
    const changes = [];
    let [i, j, endA, endB] = [0, 0, a.length, b.length];

    for (const [x, y] of pairs ?? []) {
        if (i < inA[x] || j < inB[y]) changes.push([{from: i, to: inA[x]}, {from: j, to: inB[y]}]);
        [i, j] = [inA[x] + 1, inB[y] + 1];
    }
    while (i < endA && j < endB && a[i] === b[j]) i++, j++;
    while (i < endA && j < endB && a[endA - 1] === b[endB - 1]) endA--, endB--;
    if (i < endA || j < endB) changes.push([{from: i, to: endA}, {from: j, to: endB}]);
    return {changes, isExact: pairs !== null || i === endA || j === endB};
}
