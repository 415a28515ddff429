import {
  newSaslAuthenticateResponse,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
  type SaslAuthenticateRequest,
  type SaslAuthenticateResponse,
} from '@moldau/protocol/generated/sasl-authenticate.ts';
import { defineApi } from './services.ts';

export const saslAuthenticate = defineApi<SaslAuthenticateRequest, SaslAuthenticateResponse>({
  request: saslAuthenticateRequest,
  response: saslAuthenticateResponse,
  async handle(_services, { connection: { authenticator } }, { authBytes }) {
    const { errorCode, errorMessage, message, lifetimeMs } = await authenticator.authenticate(authBytes);
    return newSaslAuthenticateResponse({
      errorCode,
      errorMessage,
      authBytes: message,
      sessionLifetimeMs: lifetimeMs,
    });
  },
});
