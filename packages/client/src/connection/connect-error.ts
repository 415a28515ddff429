// Translates socket errors, OpenSSL errors and malformed responses into messages with a hint on how to fix
// them.

import type { Address } from '@moldau/runtime';

import { clientError, KafkaError, type KafkaErrorDetails } from '../errors/kafka-error.ts';

export interface Reason {
  readonly what: string;
  readonly hint?: string | undefined;
  /** Whether the error may resolve without intervention. */
  readonly retriable: boolean;
}

const unreachable = 'Check that the address is correct and that no firewall blocks it.';
const trust =
  'Pass the CA certificate as `tls: { ca }` (PEM). For tests only, use `tls: { ' + 'rejectUnauthorized: false }`.';
const ownCertificate =
  'The cluster requires a trusted client certificate. Set `tls: { cert, key }` (PEM).';

const REASONS: Readonly<Record<string, Omit<Reason, 'retriable'>>> = {
  ECONNREFUSED: {
    what: 'connection refused',
    hint: 'Check that the broker is running and that the port is correct.',
  },
  ENOTFOUND: { what: 'unknown host name', hint: 'Check the host name and this machine\'s DNS configuration.' },
  EAI_AGAIN: { what: 'the DNS lookup failed', hint: 'Check this machine\'s DNS configuration.' },
  ETIMEDOUT: { what: 'the connection timed out', hint: unreachable },
  EHOSTUNREACH: { what: 'the host cannot be reached', hint: unreachable },
  ENETUNREACH: { what: 'the network cannot be reached', hint: unreachable },
  EPIPE: { what: 'the connection was reset' },
  ECONNRESET: { what: 'the connection was reset' },
};

/** Errors that need a configuration change, so a retry cannot help. */
const LASTING: Readonly<Record<string, Omit<Reason, 'retriable'>>> = {
  ERR_SSL_WRONG_VERSION_NUMBER: {
    what: 'the broker does not use TLS on this port',
    hint: 'Remove the `tls` option, or use the port of the TLS listener.',
  },
  ERR_SSL_PACKET_LENGTH_TOO_LONG: {
    what: 'the broker does not use TLS on this port',
    hint: 'Remove the `tls` option, or use the port of the TLS listener.',
  },
  DEPTH_ZERO_SELF_SIGNED_CERT: {
    what: "the broker's certificate is self-signed and not trusted",
    hint: trust,
  },
  SELF_SIGNED_CERT_IN_CHAIN: {
    what: 'the broker\'s certificate is signed by an untrusted CA',
    hint: trust,
  },
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: {
    what: 'the broker\'s certificate is signed by an unknown CA',
    hint: trust,
  },
  UNABLE_TO_GET_ISSUER_CERT: {
    what: 'the broker\'s certificate is signed by an unknown CA',
    hint: trust,
  },
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: {
    what: 'the broker\'s certificate is signed by an unknown CA',
    hint: trust,
  },
  CERT_HAS_EXPIRED: {
    what: "the broker's certificate has expired",
    hint: "Renew it, or check this machine's clock.",
  },
  CERT_NOT_YET_VALID: {
    what: "the broker's certificate is not valid yet",
    hint: "Check this machine's clock.",
  },
  ERR_TLS_CERT_ALTNAME_INVALID: {
    what: "the broker's certificate is for another host name",
    hint: 'Connect to a name that the certificate lists, or pass that name as `tls: { servername }`.',
  },
};

/** TLS alerts from the broker, keyed by suffix because the prefix depends on the OpenSSL version. */
const ALERTS: Readonly<Record<string, Omit<Reason, 'retriable'>>> = {
  CERTIFICATE_REQUIRED: { what: 'the broker requires a client certificate', hint: ownCertificate },
  BAD_CERTIFICATE: { what: 'the client certificate is missing or was rejected by the broker', hint: ownCertificate },
  CERTIFICATE_UNKNOWN: { what: 'the broker does not trust the client certificate', hint: ownCertificate },
  UNKNOWN_CA: { what: 'the broker does not trust the client certificate', hint: ownCertificate },
  CERTIFICATE_EXPIRED: { what: 'the client certificate has expired', hint: 'Renew it.' },
  PROTOCOL_VERSION: {
    what: 'the client and the broker have no TLS version in common',
    hint: 'Set `tls: { minVersion, maxVersion }` to match the cluster.',
  },
};

/** Wraps a connection failure in a KafkaError. Returns an existing KafkaError unchanged. */
export function connectError(cause: unknown, { host, port }: Address): KafkaError {
  if (cause instanceof KafkaError) return cause;
  const { what, hint, retriable } = reasonOf(cause);
  return clientError('CONNECTION_FAILED', `cannot connect to ${host}:${port}: ${what}`, {
    retriable,
    cause,
    hint,
  });
}

/** Returns the error's message without the code prefix and the hint, for embedding in another error. */
export function withoutHint({ code, message, hint }: KafkaError): string {
  const text = message.startsWith(`${code}: `) ? message.slice(code.length + 2) : message;
  if (hint === undefined || !text.endsWith(` ${hint}`)) return text;
  return text.slice(0, -hint.length - 1).replace(/\.$/, '');
}

/** Returns a copy of the error with some details replaced. */
export function retold(error: KafkaError, details: KafkaErrorDetails): KafkaError {
  return new KafkaError(error.code, {
    message: withoutHint(error),
    hint: error.hint,
    cause: error,
    ...details,
  });
}

/** Describes why an open connection closed. */
export function brokenReason(cause: Error | undefined): Reason {
  return cause === undefined
    ? { what: 'the broker closed the connection', retriable: true }
    : reasonOf(cause);
}

function reasonOf(cause: unknown): Reason {
  const code = codeOf(cause);
  const text = String((cause as Error | undefined)?.message ?? cause);
  // Node's message when the peer disconnects during the TLS handshake.
  if (/before secure TLS connection was established/.test(text)) {
    return {
      what: 'the broker closed the connection during the TLS handshake',
      hint: 'If the port is plaintext, remove the `tls` option. If the cluster requires client ' + 'certificates, set `tls: { cert, key }`.',
      retriable: true,
    };
  }
  const alert = /_ALERT_([A-Z_]+)$/.exec(code ?? '')?.[1];
  const lasting = code === undefined ? undefined : (LASTING[code] ?? ALERTS[alert ?? '']);
  const known = lasting ?? (code === undefined ? undefined : REASONS[code]);
  if (known === undefined) return { what: text, retriable: true };
  return { what: `${known.what} (${code})`, hint: known.hint, retriable: lasting === undefined };
}

/** Returns the system error code. If several addresses were tried, returns the last one's. */
function codeOf(cause: unknown): string | undefined {
  if (cause instanceof AggregateError) return codeOf(cause.errors.at(-1));
  const code = cause instanceof Error ? (cause as NodeJS.ErrnoException).code : undefined;
  return typeof code === 'string' ? code : undefined;
}
