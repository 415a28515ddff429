// Loads the native compression and CRC-32C libraries on first use. Most applications use at most one codec,
// and each library costs several MB of memory and a few milliseconds to load.
//
// Every library is optional, because some platforms have no build of it and a bundled application might have
// no node_modules. If a library is missing, the caller gets `undefined` and falls back to JavaScript.

import type * as Crc32 from '@node-rs/crc32';
import type * as Lz4 from 'lz4-napi';
import type * as Snappy from 'snappy';

type Require = (name: string) => unknown;

let requireNative: Require | undefined;

/**
 * Creates a `require` relative to this file, or to the main script if a CommonJS bundle has left
 * `import.meta` empty. The libraries are not imported statically, so that bundlers do not try to include
 * native code.
 */
function nativeRequire(): Require {
  const { createRequire } = process.getBuiltinModule('node:module');
  const moduleUrl = import.meta.url as string | undefined;
  return createRequire(moduleUrl ?? process.argv[1] ?? `${process.cwd()}/`);
}

interface Libraries {
  readonly snappy: typeof Snappy;
  readonly 'lz4-napi': typeof Lz4;
  readonly '@node-rs/crc32': typeof Crc32;
}

/** Returns a loader that tries to load the library once and caches the outcome. */
function optionalLoader<Name extends keyof Libraries>(name: Name): () => Libraries[Name] | undefined {
  let attempted = false;
  let library: Libraries[Name] | undefined;
  return () => {
    if (attempted) return library;
    attempted = true;
    try {
      library = (requireNative ??= nativeRequire())(name) as Libraries[Name];
    } catch {
      // The library is not installed or does not support this platform.
    }
    return library;
  };
}

/** Returns the snappy library, or undefined if it is unavailable. */
export const snappyLibrary = optionalLoader('snappy');

/** Returns the LZ4 library, or undefined if it is unavailable. */
export const lz4Library = optionalLoader('lz4-napi');

/** Returns the CRC-32C library, or undefined if it is unavailable. */
export const crc32Library = optionalLoader('@node-rs/crc32');
