// The .proto files that protobufjs ships as text. Its other well-known types are in `protobuf.common`.
//
// Invariant: this module exports only JSON values. The build replaces it with those values, because a bundle
// cannot read the files of protobufjs (see tools/bundle-package.ts).

import { readFileSync } from 'node:fs';

const NAMES = [
  'protobuf/api',
  'protobuf/descriptor',
  'protobuf/source_context',
  'protobuf/type',
  'api/annotations',
  'api/http',
];

/** The text of each file, by import path. */
export const PROTOBUFJS_FILES: readonly (readonly [path: string, text: string])[] = NAMES.map((name) => [
  `google/${name}.proto`,
  readFileSync(new URL(import.meta.resolve(`protobufjs/google/${name}.proto`)), 'utf8'),
]);
