// Parses SCRAM server messages (RFC 5802), which are comma-separated one-letter attributes.
//
//   server-first:  r=<nonce>,s=<salt>,i=<iterations>          extra attributes are ignored
//   server-final:  v=<signature>   or   e=<error>
//
// Invariants: every input is either parsed or rejected with a PROTOCOL_ERROR that names the problem.

import { clientError, type KafkaError } from '../../errors/kafka-error.ts';

export interface ServerFirst {
  readonly nonce: string;
  readonly salt: Buffer;
  readonly iterations: number;
}

/** @throws KafkaError PROTOCOL_ERROR */
export function parseServerFirst(message: string): ServerFirst {
  const [r, s, i, ...rest] = message.split(',');
  const nonce = attribute('r', r);
  const salt = base64(attribute('s', s));
  const iterations = attribute('i', i);
  if (!/^[\x21-\x2b\x2d-\x7e]+$/.test(nonce)) throw malformed('the nonce is not printable');
  if (salt.length === 0) throw malformed('the salt is empty');
  if (!/^[1-9][0-9]{0,8}$/.test(iterations)) throw malformed('the iteration count is invalid');
  if (rest.some((entry) => !/^[A-Za-z]=/.test(entry))) throw malformed('an extension is invalid');
  return { nonce, salt, iterations: Number(iterations) };
}

/**
 * Returns the server's signature or its error.
 *
 * @throws KafkaError PROTOCOL_ERROR
 */
export function parseServerFinal(message: string): { signature: Buffer } | { error: string } {
  const [first] = message.split(',');
  if (first?.startsWith('e=') === true) return { error: first.slice(2) };
  return { signature: base64(attribute('v', first)) };
}

/** Escapes a user name for SCRAM. */
export function saslName(name: string): string {
  return name.replaceAll('=', '=3D').replaceAll(',', '=2C');
}

function attribute(letter: string, text: string | undefined): string {
  if (text?.startsWith(`${letter}=`) !== true) {
    throw malformed(
      `\`${letter}=\` was expected, got ${text === undefined ? 'nothing' : JSON.stringify(text.slice(0, 20))}`,
    );
  }
  return text.slice(2);
}

function base64(text: string): Buffer {
  if (!/^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/.test(text))
    throw malformed('a value is not valid base64');
  return Buffer.from(text, 'base64');
}

function malformed(reason: string): KafkaError {
  return clientError('PROTOCOL_ERROR', `malformed SCRAM message from the broker: ${reason}`);
}
