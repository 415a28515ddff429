// SaslHandshake (KIP-43) and SaslAuthenticate (KIP-152), for both authentication and reauthentication
// (KIP-368).
import { ErrorCode } from '@moldau/protocol';
import {
  newSaslAuthenticateResponse,
  saslAuthenticateRequest,
  type SaslAuthenticateRequest,
  saslAuthenticateResponse,
  type SaslAuthenticateResponse,
} from '@moldau/protocol/messages/sasl-authenticate';
import {
  newSaslHandshakeResponse,
  saslHandshakeRequest,
  type SaslHandshakeRequest,
  saslHandshakeResponse,
  type SaslHandshakeResponse,
} from '@moldau/protocol/messages/sasl-handshake';
import { defineApi } from '../define-api.ts';

/** From this version, SASL tokens are wrapped in SaslAuthenticate requests. */
const FRAMED_VERSION = 1;

export const saslHandshake = defineApi<SaslHandshakeRequest, SaslHandshakeResponse>({
  request: saslHandshakeRequest,
  response: saslHandshakeResponse,
  async handle(_broker, { apiVersion, connection: { authenticator } }, { mechanism }) {
    const { errorCode } = await authenticator.handshake(mechanism, apiVersion >= FRAMED_VERSION);
    const mechanisms = errorCode === ErrorCode.ILLEGAL_SASL_STATE ? [] : authenticator.advertisedMechanisms;
    return newSaslHandshakeResponse({ errorCode, mechanisms });
  },
});

export const saslAuthenticate = defineApi<SaslAuthenticateRequest, SaslAuthenticateResponse>({
  request: saslAuthenticateRequest,
  response: saslAuthenticateResponse,
  async handle(_broker, { connection: { authenticator } }, { authBytes }) {
    const { errorCode, errorMessage, message, lifetimeMs } = await authenticator.authenticate(authBytes);
    return newSaslAuthenticateResponse({
      errorCode,
      errorMessage,
      authBytes: message,
      sessionLifetimeMs: lifetimeMs,
    });
  },
});
