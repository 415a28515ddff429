// The default codec table outside Node. It is empty, so that the package loads anywhere. A browser build that
// needs compression maps `#codecs` to its own module with the same export.

import type { Codec, CompressingCodec } from './codec.ts';

export const codecs: Readonly<Partial<Record<CompressingCodec, Codec>>> = {};
