#!/bin/bash
# Signs the files of `make dist`, and uploads them to a draft release on GitHub. It can be repeated until
# the draft is published.
#
# Usage: publish.sh VERSION DIST_DIR
#
# SIGNING_KEY in the environment may hold an armored OpenPGP private key without a passphrase. Otherwise,
# gpg signs with its default key.
set -euo pipefail

version=$1 dist=$2
tag=v$version

fail() {
    echo "publish: $*" >&2
    exit 1
}

[ -n "$(git tag --points-at HEAD --list "$tag")" ] || fail "this commit does not have the tag $tag"
[ -z "$(git status --porcelain)" ] || fail "the files differ from the tag $tag; see git status"
notes=$(awk -v version="$version" '/^## / { inside = $2 == version; next } inside' CHANGELOG.md)
[ -n "$notes" ] || fail "CHANGELOG.md has no section for $version"

if [ -n "${SIGNING_KEY:-}" ]; then
    GNUPGHOME=$(mktemp -d)
    export GNUPGHOME
    trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
    gpg --batch --quiet --import <<<"$SIGNING_KEY"
fi
# The checksums cover all other files, so one signature does too.
gpg --batch --yes --armor --detach-sign "$dist/SHA256SUMS"

if is_draft=$(gh release view "$tag" --json isDraft --jq .isDraft); then
    [ "$is_draft" = true ] || fail "$tag is already published, so its files must not change"
else
    gh release create "$tag" --draft --verify-tag --title "metastore $version" --notes "$notes"
fi
gh release upload "$tag" --clobber "$dist"/*
