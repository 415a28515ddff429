// The default codec table outside Node. It is empty, so that the package loads anywhere. To get compression
// in a browser build, map `#codecs` to your own module that exports `codecs`.

import type { Codec, CompressingCodec } from './codec.ts';

export const codecs: Readonly<Partial<Record<CompressingCodec, Codec>>> = {};
