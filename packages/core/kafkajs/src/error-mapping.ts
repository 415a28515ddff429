// Converts the errors of @moldau/client to the KafkaJS errors that applications check for. The original error
// is kept in the `cause` chain. After its last attempt, a call fails with one of these errors:
//
//   non-retriable broker error   KafkaJSProtocolError
//   retriable broker error       KafkaJSNumberOfRetriesExceeded, cause KafkaJSProtocolError
//   no connection                KafkaJSNumberOfRetriesExceeded, cause KafkaJSConnectionError
//   request timeout              KafkaJSNumberOfRetriesExceeded, cause KafkaJSRequestTimeoutError
//   authentication failure       KafkaJSSASLAuthenticationError
//   not a KafkaError             unchanged

import { KafkaError } from '@moldau/client';
import {
  KafkaJSConnectionError,
  KafkaJSError,
  KafkaJSNonRetriableError,
  KafkaJSNumberOfRetriesExceeded,
  KafkaJSProtocolError,
  KafkaJSRequestTimeoutError,
  KafkaJSSASLAuthenticationError,
  KafkaJSServerDoesNotSupportApiKey,
} from './errors.ts';

const AUTHENTICATION_ERRORS = new Set([
  'SASL_AUTHENTICATION_FAILED',
  'UNSUPPORTED_SASL_MECHANISM',
  'ILLEGAL_SASL_STATE',
]);

/**
 * Converts a KafkaError to the matching KafkaJS error, without wrapping it in KafkaJSNumberOfRetriesExceeded.
 * Returns any other error unchanged.
 */
export function asKafkaJSError(error: unknown): unknown {
  if (!(error instanceof KafkaError)) return error;
  const { message, code, broker } = error;
  if (AUTHENTICATION_ERRORS.has(code)) return new KafkaJSSASLAuthenticationError(message, { cause: error });
  if (error.errorCode !== undefined)
    return new KafkaJSProtocolError(toProtocolErrorInit(error), { cause: error });
  switch (code) {
    case 'CONNECTION_FAILED': {
      const systemCode = findSystemCode(error);
      return new KafkaJSConnectionError(message, {
        cause: error,
        ...(broker === undefined ? {} : { broker }),
        ...(systemCode === undefined ? {} : { code: systemCode }),
      });
    }
    case 'TIMED_OUT':
      return new KafkaJSRequestTimeoutError(message, {
        cause: error,
        ...(broker === undefined ? {} : { broker }),
      });
    case 'UNSUPPORTED_BY_BROKER':
      return new KafkaJSServerDoesNotSupportApiKey(message, { cause: error });
    case 'CLOSED':
      return new KafkaJSError(message, { cause: error });
    default:
      return new KafkaJSNonRetriableError(message, { cause: error });
  }
}

/** Returns the system error code, such as `ENOTFOUND`, of the first cause that is not a KafkaError. */
function findSystemCode(error: KafkaError): string | undefined {
  let cause: unknown = error;
  while (cause instanceof KafkaError) ({ cause } = cause);
  const code = (cause as { readonly code?: unknown } | undefined)?.code;
  return typeof code === 'string' ? code : undefined;
}

/**
 * Converts the error of a call that will not be retried again. A retriable broker, connection or timeout
 * error is wrapped in KafkaJSNumberOfRetriesExceeded.
 */
export function asFinalError(error: unknown, retries: number, retryTime: number): unknown {
  if (!(error instanceof KafkaError)) return error;
  const converted = asKafkaJSError(error);
  if (!(converted instanceof KafkaJSError) || !converted.retriable || converted.name === 'KafkaJSError')
    return converted;
  return new KafkaJSNumberOfRetriesExceeded(converted, { retryCount: retries, retryTime });
}

/**
 * Creates the first argument of the KafkaJSProtocolError constructor. Its `type` is the Kafka error name, and
 * its `code` is the numeric error code.
 */
function toProtocolErrorInit(error: KafkaError): Error {
  return Object.assign(new Error(error.message), {
    type: error.code,
    code: error.errorCode,
    retriable: error.retriable,
  });
}

/** Runs `call`. If it throws a KafkaError, throws the matching KafkaJS error instead. */
export async function withErrorMapping<T>(call: () => Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (error) {
    throw asKafkaJSError(error);
  }
}

/** Returns true if restarting a consumer that crashed with this error might succeed. */
export function isRestartable(error: Error): boolean {
  if (error.name === 'KafkaJSNumberOfRetriesExceeded') return true;
  let rootCause: unknown = error;
  while ((rootCause as Error).cause !== undefined) rootCause = (rootCause as Error).cause;
  return (rootCause as { retriable?: boolean }).retriable === true;
}

const UNREACHABLE_CODES = new Set(['CONNECTION_FAILED', 'TIMED_OUT']);

/**
 * Throws the first error if every item of a batch request failed because no broker was reachable. KafkaJS
 * also reports this case as a single error.
 *
 * @throws KafkaError
 */
export function throwIfUnreachable(results: Iterable<{ readonly error?: KafkaError | undefined }>): void {
  const errors = [...results].map(({ error }) => error);
  if (errors.every((error) => error !== undefined && UNREACHABLE_CODES.has(error.code)) && errors.length > 0)
    throw errors[0]!;
}
