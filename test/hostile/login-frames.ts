// Builds SaslHandshake and SaslAuthenticate frames.
import { requestFrame } from '@moldau/protocol/request-frame.ts';
import {
  newSaslAuthenticateRequest,
  saslAuthenticateRequest,
} from '@moldau/protocol/generated/sasl-authenticate.ts';
import { newSaslHandshakeRequest, saslHandshakeRequest } from '@moldau/protocol/generated/sasl-handshake.ts';

export const handshake = (mechanism: string): Buffer =>
  Buffer.from(requestFrame(saslHandshakeRequest, newSaslHandshakeRequest({ mechanism }), 1, 1, 'stranger'));

export const says = (message: string | Uint8Array): Buffer =>
  Buffer.from(
    requestFrame(
      saslAuthenticateRequest,
      newSaslAuthenticateRequest({ authBytes: Buffer.from(message) }),
      2,
      2,
      'stranger',
    ),
  );
