name: Install the tools
description: Installs micromamba, GCC 16 and Node.js 26, which Debian 12 does not have.

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # The compiler must use Debian's headers and libraries. Its specs file would write the prefix into
    # every program as an RPATH, so its runtime libraries are linked into /usr/local/lib instead.
    - shell: bash
      run: |
        micromamba create --yes --prefix /usr/local/gcc --override-channels --channel conda-forge gcc_impl_linux-64=16
        rm /usr/local/gcc/lib/gcc/*/*/specs
        ln -s /usr/local/gcc/lib/lib{asan,tsan,ubsan,gcc_s,stdc++}.so.? /usr/local/lib
        ldconfig
        printf '#!/bin/sh\nexec /usr/local/gcc/bin/x86_64-conda-linux-gnu-gcc --sysroot=/ "$@"\n' >/usr/local/bin/cc
        chmod +x /usr/local/bin/cc
    - uses: actions/setup-node@v7
      with:
        node-version-file: tests/console/package.json
