// Carriers that let an OpenTelemetry propagator read and write record headers.

import type { TextMapGetter, TextMapSetter } from '@opentelemetry/api';

type HeaderList = { key: string; value: Uint8Array | null }[];
type ReadonlyHeaders = Iterable<readonly [string, Uint8Array | null]>;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Replaces an existing header, so that a forwarded record carries the context of its new send. */
export const headerSetter: TextMapSetter<HeaderList> = {
  set(headers, key, value) {
    const at = headers.findIndex((header) => header.key === key);
    if (at >= 0) headers.splice(at, 1);
    headers.push({ key, value: encoder.encode(value) });
  },
};

export const headerGetter: TextMapGetter<ReadonlyHeaders> = {
  keys: (headers) => Array.from(headers, ([key]) => key),
  get(headers, key) {
    let found: string | undefined;
    for (const [name, value] of headers) if (name === key && value !== null) found = decoder.decode(value);
    return found;
  },
};
