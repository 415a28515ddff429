// node:zlib is loaded on first use. It costs 4 MB of memory and a few milliseconds, and most applications do
// not need it.

import type * as Zlib from 'node:zlib';

let loaded: typeof Zlib | undefined;

export function zlib(): typeof Zlib {
  return (loaded ??= process.getBuiltinModule('node:zlib'));
}
