// Converts errors to what the user sees: a message, a hint on what to do, and an exit code.
//
// Invariants:
// - Stack traces are printed only with --debug.
// - Errors go to stderr, never to stdout.
// - Every backquoted option in the client library's connection and authentication hints has an entry in
//   REPLACEMENTS. cli-hints.test.ts checks this against the library's source.

import type { RegistryError } from '@moldau/schemas/client/registry-client';
import { EXIT, type ExitCode } from './exit-code.ts';

/**
 * Rewrites the client library's hints so that they name CLI flags instead of library options. For example,
 * `tls: { ca }` becomes `--tls-ca`.
 */
const REPLACEMENTS: readonly (readonly [string, string])[] = [
  [
    'Check that the broker is running and that the port is correct.',
    'Check that the broker is running ("moldau serve" starts one) and that --brokers has its address.',
  ],
  ['as `tls: { ca }` (PEM)', 'with --tls-ca'],
  ['`tls: { rejectUnauthorized: false }`', '--tls-insecure'],
  ['`tls: { cert, key }` (PEM)', '--tls-cert and --tls-key'],
  ['`tls: { cert, key }`', '--tls-cert and --tls-key'],
  ['as `tls: { servername }`', 'with --tls-server-name'],
  ['`tls: true`, or the TLS options that the cluster requires', '--tls (and --tls-ca for a private CA)'],
  [
    'Set `tls: { minVersion, maxVersion }` to match the cluster.',
    'For very old brokers, set NODE_OPTIONS=--tls-min-v1.0.',
  ],
  [
    'The error was thrown by the `sasl.token` function.',
    'The token is read from --sasl-password-file or --sasl-password-env.',
  ],
  [
    'The `sasl.token` function must resolve or reject within `connectTimeout`. Add a timeout to ' +
      'the requests that it makes.',
    'The file given to --sasl-password-file must be readable immediately. A pipe without a writer blocks.',
  ],
  [
    'The error was thrown by the `sasl.exchange` function.',
    'The error comes from the client side of the authentication exchange.',
  ],
  ['Set `sasl.mechanism` to one of these', 'Choose one of these with --sasl'],
  ['the `tls` option', '--tls'],
  ['the `sasl` option', '--sasl and --sasl-user'],
  ['`sasl`', '--sasl and --sasl-user'],
];

/** An expected failure of a command. Its message and hint are printed as they are. */
export class CommandFailure extends Error {
  readonly exitCode: ExitCode;
  /** One sentence on what the user should do. */
  readonly hint: string | undefined;

  constructor(exitCode: ExitCode, message: string, hint?: string) {
    super(message);
    this.exitCode = exitCode;
    this.hint = hint;
  }
}

export function usageFailure(message: string, hint?: string): CommandFailure {
  return new CommandFailure(EXIT.usage, message, hint);
}

export function notFound(message: string, hint?: string): CommandFailure {
  return new CommandFailure(EXIT.notFound, message, hint);
}

export function noSuchGroup(...groups: readonly string[]): CommandFailure {
  return notFound(`There is no group ${groups.join(', ')}.`, '"moldau groups list" lists the groups.');
}

/**
 * The fields of KafkaError that this file uses. Checking for these fields instead of using `instanceof`
 * avoids loading the client in commands that never connect.
 */
interface KafkaErrorShape extends Error {
  readonly code: string;
  readonly retriable: boolean;
  readonly hint: string | undefined;
}

/** Replaces library option names in a hint with CLI flags. */
export function toCliHint(hint: string): string {
  let text = hint;
  for (const [library, command] of REPLACEMENTS) text = text.replaceAll(library, command);
  return text.replaceAll(/\b[Ss]et (?=--)/g, (word) => (word.startsWith('S') ? 'Pass ' : 'pass '));
}

function isKafkaError(error: unknown): error is KafkaErrorShape {
  return error instanceof Error && 'code' in error && 'retriable' in error && typeof error.code === 'string';
}

export function isRetriable(error: unknown): boolean {
  return isKafkaError(error) && error.retriable;
}

const NOT_FOUND_CODES = new Set([
  'UNKNOWN_TOPIC_OR_PARTITION',
  'GROUP_ID_NOT_FOUND',
  'JOB_NOT_FOUND',
  'RESOURCE_NOT_FOUND',
  'TRANSACTIONAL_ID_NOT_FOUND',
  'UNKNOWN_TOPIC_ID',
]);
const UNREACHABLE_CODES = new Set([
  'CONNECTION_FAILED',
  'SASL_AUTHENTICATION_FAILED',
  'UNSUPPORTED_SASL_MECHANISM',
  'BROKER_NOT_AVAILABLE',
  // The peer is not a Kafka broker, or it uses TLS and the client does not.
  'PROTOCOL_ERROR',
]);

/** Fallback hints by error code, for errors that have no hint of their own. */
const HINTS: Readonly<Record<string, string>> = {
  CONNECTION_FAILED:
    'Is the broker running at this address? "moldau doctor" checks the connection step by step.',
  CORRUPT_MESSAGE:
    'The broker\'s log output names the corrupt file. For Moldau, stop the broker and run "moldau ' +
    'doctor --data <dir>" to see what can be recovered.',
  KAFKA_STORAGE_ERROR: '"moldau doctor" checks for corrupt files and full disks.',
  TIMED_OUT: 'Increase --timeout, or run "moldau doctor" to check that all brokers respond.',
  SASL_AUTHENTICATION_FAILED: 'Check --sasl, --sasl-user and the password.',
  UNSUPPORTED_SASL_MECHANISM: "Choose one of the broker's mechanisms with --sasl.",
  INVALID_REPLICATION_FACTOR: '"moldau brokers list" shows how many brokers there are.',
  TOPIC_ALREADY_EXISTS: '"moldau topics describe" shows it.',
  INVALID_CONFIG: '"moldau configs get --all" lists all configs and their values.',
  SECURITY_DISABLED: 'ACLs are disabled on the brokers. Set authorizer.class.name to enable them.',
  TRANSACTIONAL_ID_NOT_FOUND: '"moldau transactions list" lists the transactions.',
  TOPIC_AUTHORIZATION_FAILED: aclHint('topic NAME'),
  GROUP_AUTHORIZATION_FAILED: aclHint('group NAME'),
  CLUSTER_AUTHORIZATION_FAILED: aclHint('cluster'),
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: aclHint('transactional-id ID'),
  UNKNOWN_TOPIC_OR_PARTITION: '"moldau topics list" lists the topics.',
  GROUP_ID_NOT_FOUND: '"moldau groups list" lists the groups.',
  NON_EMPTY_GROUP: 'Stop its members first; "moldau groups describe" shows them.',
  UNSUPPORTED_BY_BROKER:
    'The broker is too old for this operation. "moldau brokers describe" shows its API versions.',
};

/**
 * Returns the hint for an authorization error. A principal that is denied usually cannot change ACLs either,
 * so the hint refers to an administrator.
 */
function aclHint(resource: string): string {
  return `An administrator can allow it: moldau acls add USER may OPERATION ${resource}.`;
}

/** Error codes for invalid input, which the client detects before it sends a request. */
const USAGE_CODES = new Set(['INVALID_ARGUMENT']);

export interface ErrorExplanation {
  readonly message: string;
  /** The Kafka or client error code, if any. */
  readonly code?: string;
  readonly hint: string | undefined;
  readonly exitCode: ExitCode;
}

/** Converts any thrown value to a message, a hint and an exit code. */
export function explainError(error: unknown): ErrorExplanation {
  if (error instanceof CommandFailure) {
    return { message: error.message, hint: error.hint, exitCode: error.exitCode };
  }
  if (error instanceof Error && error.name === 'RegistryError')
    return explainRegistryError(error as RegistryError);
  if (isKafkaError(error)) return explainKafkaError(error);
  if (error instanceof Error) {
    const code = (error as NodeJS.ErrnoException).code;
    const exitCode = code === 'ENOENT' ? EXIT.notFound : EXIT.failed;
    return { message: error.message, hint: undefined, exitCode };
  }
  return { message: String(error), hint: undefined, exitCode: EXIT.failed };
}

function explainRegistryError({
  code,
  message,
  detail,
  status,
  errorCode,
  cause,
}: RegistryError): ErrorExplanation {
  const explain = (exitCode: ExitCode, text: string, hint?: string): ErrorExplanation => ({
    message: text,
    code,
    hint,
    exitCode,
  });
  switch (code) {
    case 'NOT_FOUND':
      return explain(EXIT.notFound, detail, NOT_FOUND_HINTS[errorCode ?? 0]);
    case 'INCOMPATIBLE':
    case 'REJECTED':
      return explain(EXIT.failed, detail);
    case 'ACCESS_DENIED':
      return status === 403
        ? explain(EXIT.failed, detail)
        : explain(
            EXIT.unreachable,
            message,
            'Check --registry-user and the password. To reuse the Kafka credentials, pass --registry-auth kafka.',
          );
    default:
      return explain(
        EXIT.unreachable,
        message,
        code === 'UNAVAILABLE' && (status ?? 0) >= 400
          ? 'Retry later.'
          : hasCertificateCause(cause)
            ? "Pass the registry's CA with --registry-tls-ca."
            : 'Pass the URL of the schema registry with --registry. "moldau serve" prints its own at startup.',
      );
  }
}

/** Returns whether the error or one of its causes has the code of a failed certificate check. */
function hasCertificateCause(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const { code = '' } = error as NodeJS.ErrnoException;
  return /CERT|SELF_SIGNED|UNABLE_TO_VERIFY/.test(code) || hasCertificateCause(error.cause);
}

/** Hints by the `error_code` of a schema registry. */
const NOT_FOUND_HINTS: Readonly<Record<number, string>> = {
  40401: '"moldau schemas list" lists the subjects. Those of a topic are named TOPIC-value and TOPIC-key.',
  40402: '"moldau schemas versions" lists the versions of a subject.',
  40404: 'To delete it permanently, pass --permanent.',
  40406: 'To delete it permanently, pass --permanent.',
};

function explainKafkaError(error: KafkaErrorShape): ErrorExplanation {
  const unreachable = findUnreachable(error);
  if (unreachable !== undefined) {
    const seconds = unreachable.waitedMs / 1000;
    const reason = isKafkaError(unreachable.cause) ? unreachable.cause : undefined;
    if (reason !== undefined) {
      const { message, hint } = explainKafkaError(reason);
      return {
        message: `${message} (tried for ${seconds} s)`,
        code: reason.code,
        hint,
        exitCode: EXIT.unreachable,
      };
    }
    return {
      message: `TIMED_OUT: no broker responded within ${seconds} s.`,
      code: error.code,
      hint: 'Is this the port of a Kafka broker? "moldau doctor" checks the connection step by step.',
      exitCode: EXIT.unreachable,
    };
  }
  // The client's hint for TRANSACTIONAL_ID_NOT_FOUND only repeats the transactional id, so use the fallback
  // hint for that code too.
  const useFallback = error.hint === undefined || error.code === 'TRANSACTIONAL_ID_NOT_FOUND';
  const hint = useFallback ? HINTS[error.code] : toCliHint(error.hint);
  return { message: withCause(error), code: error.code, hint, exitCode: toExitCode(error.code) };
}

/** Finds the client's UnreachableError. The client can wrap it, to add the topic or the partition. */
function findUnreachable(error: unknown): { readonly waitedMs: number; readonly cause: unknown } | undefined {
  if (!isKafkaError(error) || error.code !== 'TIMED_OUT') return undefined;
  if ('waitedMs' in error && typeof error.waitedMs === 'number')
    return { waitedMs: error.waitedMs, cause: error.cause };
  return findUnreachable(error.cause);
}

/** Maps a Kafka or client error code to an exit code. */
function toExitCode(code: string): ExitCode {
  if (NOT_FOUND_CODES.has(code)) return EXIT.notFound;
  if (UNREACHABLE_CODES.has(code)) return EXIT.unreachable;
  if (USAGE_CODES.has(code)) return EXIT.usage;
  return EXIT.failed;
}

/**
 * Returns the error's message. If the message ends with the hint, removes the hint and the full stop before
 * it, because the hint is printed on its own line.
 */
function withoutHint({ message, hint }: KafkaErrorShape): string {
  if (hint === undefined || !message.endsWith(` ${hint}`)) return message;
  return message.slice(0, -hint.length - 1).replace(/\.$/, '');
}

/** Matches a system error code in a client message, such as `(ECONNREFUSED)`. */
const SYSTEM_CODE = /\((?:E[A-Z]{3,}|[A-Z0-9]+(?:_[A-Z0-9]+)+)(?:\/[A-Z_]+)?\)/;

/**
 * Returns the error's message followed by its innermost cause, which usually names the address and the
 * reason. The cause is omitted if the message already contains it or names a system error code.
 */
function withCause(error: KafkaErrorShape): string {
  const message = withoutHint(error);
  if (SYSTEM_CODE.test(message)) return message;
  let innermost: Error | undefined;
  for (let cause = error.cause, depth = 0; cause instanceof Error && depth < 5; depth++) {
    innermost = cause;
    cause = cause.cause;
  }
  if (innermost === undefined) return message;
  const [reason = ''] = (isKafkaError(innermost) ? withoutHint(innermost) : innermost.message)
    .trim()
    .split('\n');
  // The client's message already explains this Node.js error in plainer words.
  if (reason.includes('before secure TLS connection was established')) return message;
  // Check whether the message already contains the cause. For this comparison, strip the leading error code
  // and the trailing broker address from the cause.
  const bareReason = reason.replace(/^[A-Z_]+: /, '').replace(/ \([^)]*\)$/, '');
  return bareReason === '' || message.includes(bareReason) ? message : `${message} Cause: ${reason}`;
}
