// Enforces `channel_binding=require`. The driver uses SCRAM-SHA-256-PLUS if the server offers it, but also
// accepts every weaker method, which a man in the middle would offer instead.
//
// Invariant: the driver sends nothing that is derived from the password, and the connection does not become
// ready, unless the authentication is bound to the TLS connection.

import { MoldauError } from '@moldau/primitives';
import type { Client, ClientConfig } from 'pg';

export interface ChannelBindingConfig extends ClientConfig {
  readonly requireChannelBinding?: boolean;
}

/** Call this before `client.connect()`, with the config of the client. */
export function enforceChannelBinding(
  { connection }: Client,
  config: ChannelBindingConfig | undefined,
): void {
  if (config?.requireChannelBinding !== true) return;
  const emit = connection.emit.bind(connection);
  let state: 'unbound' | 'bound' | 'failed' = 'unbound';
  // A listener could not keep a message from the driver's listeners.
  connection.emit = (event: string, ...args: unknown[]): boolean => {
    if (event === 'error' && state === 'unbound') state = 'failed';
    if (state === 'bound' || event === 'error' || event === 'end') return emit(event, ...args);
    if (state === 'failed') return false;
    if (isWeakAuthentication(event, args[0])) {
      const message = 'the server has not authenticated the connection with channel binding';
      connection.emit('error', new MoldauError('CHANNEL_BINDING_FAILED', message));
      connection.stream.destroy();
      return false;
    }
    const hasListeners = emit(event, ...args);
    // The driver has now checked the server's signature, and has emitted an error if it is wrong.
    if (event === 'authenticationSASLFinal' && state === 'unbound') state = 'bound';
    return hasListeners;
  };
}

function isWeakAuthentication(event: string, message: unknown): boolean {
  if (event === 'authenticationSASL')
    return !(message as { mechanisms: readonly string[] }).mechanisms.includes('SCRAM-SHA-256-PLUS');
  return ['authenticationCleartextPassword', 'authenticationMD5Password', 'readyForQuery'].includes(event);
}
