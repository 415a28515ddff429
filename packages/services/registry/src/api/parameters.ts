// Reads the path and query parameters of a request.
//
// Invariant: an unknown parameter or an invalid value is rejected. A parameter of another route is ignored,
// because clients such as franz-go send the same parameters with every request of one operation.

import { MAX_INT32 } from '@moldau/protocol';
import { RegistryError } from '../state/registry-error.ts';

const FLAGS = [
  'aliases',
  'defaultToGlobal',
  'deleted',
  'deletedOnly',
  'fetchMaxId',
  'force',
  'latestOnly',
  'normalize',
  'permanent',
  'verbose',
] as const;
const TEXTS = [
  'contextPrefix',
  'format',
  'key',
  'limit',
  'offset',
  'referenceFormat',
  // confluent-kafka for Python sends this spelling.
  'reference_format',
  'receipts',
  'ruleType',
  'subject',
  'subjectPrefix',
  'value',
] as const;
/** @kafkajs/confluent-schema-registry sends the `name` of a reference when it fetches the version. */
const KNOWN = new Set<string>([...FLAGS, ...TEXTS, 'name']);
/** Parameters of Confluent's API that we do not implement. They are rejected even for a lenient client. */
const UNSUPPORTED = new Set(['findTags', 'recursive']);
const FORMATS = ['resolved', 'serialized'];

export class Query {
  readonly #values: URLSearchParams;

  /** @param ignoresUnknown true if the client has asked the server to ignore what it does not know */
  constructor(text: string, ignoresUnknown: boolean) {
    this.#values = new URLSearchParams(text);
    for (const [name, value] of this.#values) {
      if (KNOWN.has(name) || value === '' || value === 'false') continue;
      if (!ignoresUnknown || UNSUPPORTED.has(name))
        throw new RegistryError('BAD_REQUEST', `The query parameter "${name}" is not supported. Remove it.`);
    }
  }

  text(name: (typeof TEXTS)[number]): string | undefined {
    return this.#values.get(name) ?? undefined;
  }

  all(name: (typeof TEXTS)[number]): string[] {
    return this.#values.getAll(name);
  }

  flag(name: (typeof FLAGS)[number]): boolean {
    const value = this.#values.get(name)?.toLowerCase() ?? '';
    if (value !== 'true' && value !== 'false' && value !== '') throw invalid(name, value, 'true or false');
    return value === 'true';
  }

  /** Returns undefined for the stored text. */
  format(): string | undefined {
    const format = this.text('format')?.trim().toLowerCase() ?? '';
    if (format === '' || format === 'default') return undefined;
    if (!FORMATS.includes(format)) throw invalid('format', format, `one of ${FORMATS.join(', ')}`);
    return format;
  }

  qualifiesReferences(): boolean {
    const format = (this.text('referenceFormat') ?? this.text('reference_format'))?.toLowerCase() ?? '';
    if (!['', 'default', 'qualified'].includes(format)) throw invalid('referenceFormat', format, 'qualified');
    return format === 'qualified';
  }

  /** Applies `offset` and `limit`. A limit that is not positive returns all items. */
  page<T>(items: readonly T[]): T[] {
    const offset = this.#integer('offset') ?? 0;
    const limit = this.#integer('limit') ?? -1;
    if (offset < 0) throw invalid('offset', String(offset), 'at least 0');
    return items.slice(offset, limit <= 0 ? undefined : offset + limit);
  }

  #integer(name: 'offset' | 'limit'): number | undefined {
    const value = this.text(name);
    if (!value) return undefined;
    if (!/^-?\d{1,10}$/.test(value)) throw invalid(name, value, 'an integer');
    return Number(value);
  }
}

const invalid = (name: string, value: string, expected: string): RegistryError =>
  new RegistryError('BAD_REQUEST', `The query parameter "${name}" is "${value}", but must be ${expected}.`);

export function parseVersion(text: string): number | 'latest' {
  if (text.toLowerCase() === 'latest' || text === '-1') return 'latest';
  const version = /^\d+$/.test(text) ? Number(text) : 0;
  if (version >= 1 && version <= MAX_INT32) return version;
  throw new RegistryError(
    'INVALID_VERSION',
    `The specified version '${text}' is not a valid version id. Allowed values are between [1, 2^31-1] and the string "latest".`,
  );
}
