// The errors of the HTTP API, and the HTTP status of each Kafka and schema registry error.
import { KafkaError } from '@moldau/client';
import { HttpError } from '@moldau/http';
import { RegistryError } from '@moldau/schemas/client/registry-client';
import { HTTPException } from 'hono/http-exception';
import type { ContentfulStatusCode } from 'hono/utils/http-status';

/** An expected failure. The HTTP client receives `{ code, message }` with the status. */
export class ApiError extends Error {
  override readonly name = 'ApiError';
  readonly status: ContentfulStatusCode;
  /** A Kafka error name, such as `TOPIC_ALREADY_EXISTS`, or a code of the console, such as `READ_ONLY`. */
  readonly code: string;

  constructor(status: ContentfulStatusCode, code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
    this.code = code;
  }
}

/** The first matching row wins. */
const STATUS_BY_CODE: readonly (readonly [RegExp, ContentfulStatusCode])[] = [
  [/_AUTHORIZATION_FAILED$/, 403],
  [/^SASL_AUTHENTICATION_FAILED$/, 401],
  [/^UNKNOWN_TOPIC_|_NOT_FOUND$/, 404],
  [/_ALREADY_EXISTS$|^(?:NON_EMPTY_GROUP|GROUP_SUBSCRIBED_TO_TOPIC|UNKNOWN_MEMBER_ID)$/, 409],
  [/^(?:MESSAGE|RECORD_LIST)_TOO_LARGE$/, 413],
  [/^THROTTLING_QUOTA_EXCEEDED$/, 429],
  [/^(?:UNSUPPORTED_BY_BROKER|UNSUPPORTED_VERSION|SECURITY_DISABLED)$/, 501],
  [/^(?:UNKNOWN_SERVER_ERROR|PROTOCOL_ERROR)$/, 502],
  [/^(?:CONNECTION_FAILED|TIMED_OUT|CLOSED|ABORTED)$/, 503],
];

/** The codes for the limits that the console shares with the HTTP listener. */
const CODE_BY_STATUS: Readonly<Record<number, string>> = {
  413: 'REQUEST_TOO_LARGE',
  429: 'TOO_MANY_REQUESTS',
};

/** Converts an expected failure to an ApiError. Returns undefined for any other error, which is a bug. */
export function toApiError(error: unknown): ApiError | undefined {
  if (error instanceof ApiError) return error;
  if (error instanceof HTTPException) return new ApiError(error.status, 'INVALID_REQUEST', error.message);
  if (error instanceof HttpError) {
    const status = error.status as ContentfulStatusCode;
    return new ApiError(status, CODE_BY_STATUS[status] ?? 'INVALID_REQUEST', error.message);
  }
  if (error instanceof RegistryError) return fromRegistryError(error);
  // The registry's client rejects with the reason of the request's signal.
  if (error instanceof DOMException && error.name === 'AbortError')
    return new ApiError(503, 'ABORTED', 'The request was aborted.');
  if (!(error instanceof KafkaError)) return undefined;
  const { code, message, retriable } = error;
  const status = STATUS_BY_CODE.find(([pattern]) => pattern.test(code))?.[1] ?? (retriable ? 503 : 400);
  return new ApiError(status, code, message.replace(`${code}: `, ''), { cause: error });
}

function fromRegistryError(cause: RegistryError): ApiError {
  const { code, status, detail, message } = cause;
  if (status === 403) return new ApiError(403, 'SUBJECT_AUTHORIZATION_FAILED', detail, { cause });
  if (code === 'NOT_FOUND') return new ApiError(404, 'SCHEMA_NOT_FOUND', detail, { cause });
  if (code === 'INCOMPATIBLE') return new ApiError(409, 'INCOMPATIBLE_SCHEMA', detail, { cause });
  if (code === 'REJECTED') return new ApiError(400, 'SCHEMA_REQUEST_REJECTED', detail, { cause });
  // The page takes 401 for the end of its session, and 502 to 504 for an outage of Kafka.
  return new ApiError(424, 'SCHEMA_REGISTRY_FAILED', message, { cause });
}

/** Resolves to undefined if the user may not see an optional part of a response, or the cluster lacks it. */
export function ifAvailable<Part>(part: Promise<Part>): Promise<Part | undefined> {
  return part.catch((error: unknown) => {
    const status = toApiError(error)?.status;
    if (status === 403 || status === 501) return undefined;
    throw error;
  });
}
