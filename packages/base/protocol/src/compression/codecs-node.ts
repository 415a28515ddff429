// The codec table for Node. gzip and zstd use node:zlib. snappy and lz4 use native libraries.

import type { Codec, CompressingCodec } from './codec.ts';
import { lz4 } from './lz4.ts';
import { snappy } from './snappy.ts';
import { gzip, zstd } from './zlib.ts';

export const codecs: Readonly<Partial<Record<CompressingCodec, Codec>>> = { gzip, snappy, lz4, zstd };
