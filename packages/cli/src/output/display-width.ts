// Display width in terminal columns. The string-width library takes 60 ms to load, half the run time of a
// short command, so it is loaded only for non-ASCII text.

import { createRequire } from 'node:module';

import type stringWidth from 'string-width';

const require = createRequire(import.meta.url);
let measureWidth: typeof stringWidth | undefined;

export function displayWidth(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  measureWidth ??= (require('string-width') as { readonly default: typeof stringWidth }).default;
  return measureWidth(text);
}
