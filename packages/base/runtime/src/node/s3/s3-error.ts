// Parses S3 XML responses and maps S3 errors to ObjectStoreError codes. The XML parser is minimal: it
// supports only elements without attributes.

import { ObjectStoreError, type ObjectStoreErrorCode } from '../../object-store.ts';

const ENTITIES: Readonly<Record<string, string>> = { lt: '<', gt: '>', amp: '&', quot: '"', apos: "'" };

/** Errors that are mapped by their S3 error code. All others are mapped by HTTP status. */
const CODE_BY_S3_CODE: Readonly<Record<string, ObjectStoreErrorCode>> = {
  NoSuchBucket: 'NON_RETRIABLE',
  // The status is 501, but the store lacks a feature such as conditional writes.
  NotImplemented: 'NON_RETRIABLE',
  // The next two errors mean that two conditional writes conflicted. The response does not say which write
  // won.
  ConditionalRequestConflict: 'UNAVAILABLE',
  OperationAborted: 'UNAVAILABLE',
  // The server timed out while reading the request.
  RequestTimeout: 'UNAVAILABLE',
  // `ExpiredToken` is retriable, because S3Client reloads the credentials before the next attempt.
  ExpiredToken: 'UNAVAILABLE',
  // `RequestTimeTooSkewed` is retriable, because S3Client signs the next attempt with the server's time.
  RequestTimeTooSkewed: 'UNAVAILABLE',
};

const TOO_MANY_REQUESTS = 429;
const FIRST_SERVER_ERROR = 500;

export class S3Error extends ObjectStoreError {
  readonly status: number;
  /** The S3 error code. Empty if the response has none. */
  readonly s3Code: string;
  /** The region of the bucket, if the response names one. */
  readonly region: string | undefined;

  /** @param body the response body: S3 XML, or arbitrary text from a proxy */
  constructor(errorPrefix: string, status: number, body: string, region: string | undefined) {
    const s3Code = findText(body, 'Code') ?? '';
    const reason = [`HTTP ${status}`, s3Code, findText(body, 'Message') ?? ''].join(' ').trim();
    super(toErrorCode(status, s3Code), `${errorPrefix}: ${reason}`);
    this.status = status;
    this.s3Code = s3Code;
    this.region = region ?? findText(body, 'Region');
  }
}

/** Returns the content of each `<name>` element. Nested `<name>` elements are not supported. */
export function findElements(xml: string, name: string): string[] {
  return Array.from(xml.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, 'gs')), ([, inner = '']) => inner);
}

/** Returns the unescaped text of the first `<name>` element, or undefined if there is no such element. */
export function findText(xml: string, name: string): string | undefined {
  return findElements(xml, name)[0]?.replaceAll(
    /&(?:#(\d+)|#x([\da-f]+)|(\w+));/gi,
    (match, decimal, hex, entity) => {
      if (entity !== undefined) return ENTITIES[entity as string] ?? match;
      return String.fromCodePoint(
        decimal === undefined ? Number.parseInt(hex as string, 16) : Number(decimal),
      );
    },
  );
}

export function escapeXml(text: string): string {
  return text.replaceAll(/[<>&]/g, (char) => `&#${char.charCodeAt(0)};`);
}

function toErrorCode(status: number, s3Code: string): ObjectStoreErrorCode {
  const mapped = CODE_BY_S3_CODE[s3Code];
  if (mapped !== undefined) return mapped;
  if (status === 404) return 'NOT_FOUND';
  if (status === 412) return 'EXISTS';
  return status === TOO_MANY_REQUESTS || status >= FIRST_SERVER_ERROR ? 'UNAVAILABLE' : 'NON_RETRIABLE';
}
