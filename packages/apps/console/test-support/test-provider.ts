// An OpenID Connect provider (oidc-provider) that logs every browser in as the user "carol" without a prompt.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { exportJWK, generateKeyPair } from 'jose';
import { Provider } from 'oidc-provider';

export const TOKEN_LIFETIME_SECONDS = 600;
const RESOURCE = 'urn:kafka';
const HOUR_SECONDS = 3600;

export interface TestProvider extends AsyncDisposable {
  readonly client: { readonly issuer: string; readonly clientId: string; readonly clientSecret: string };
  /** The broker configs that accept the provider's access tokens. */
  readonly brokerConfig: Readonly<Record<string, string>>;
  /** The number of refresh tokens that were redeemed. */
  readonly refreshes: number;
  /** Invalidates the refresh tokens. */
  revoke(): Promise<void>;
}

/** @param consoleUrl the console's origin, to which the provider redirects */
export async function startTestProvider(consoleUrl: string): Promise<TestProvider> {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const client = { issuer, clientId: 'console', clientSecret: 'client-secret' };
  const provider = await createProvider(client, consoleUrl);
  const grants: { destroy(): Promise<void> }[] = [];
  let refreshes = 0;
  provider.on('grant.success', ({ oidc }) => {
    if (oidc.params?.['grant_type'] === 'refresh_token') refreshes += 1;
  });
  const handle = provider.callback();
  server.on('request', (request, response) => {
    if (request.url?.startsWith('/interaction/') !== true) {
      void handle(request, response);
      return;
    }
    const grant = new provider.Grant({ accountId: 'carol', clientId: client.clientId });
    grant.addOIDCScope('openid');
    grants.push(grant);
    void grant.save().then((grantId) =>
      provider.interactionFinished(request, response, {
        login: { accountId: 'carol' },
        consent: { grantId },
      }),
    );
  });
  return {
    client,
    brokerConfig: {
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512,SCRAM-SHA-256,OAUTHBEARER',
      'sasl.oauthbearer.jwks.endpoint.url': `${issuer}/jwks`,
      'sasl.oauthbearer.expected.issuer': issuer,
      'sasl.oauthbearer.expected.audience': 'kafka',
    },
    get refreshes() {
      return refreshes;
    },
    revoke: async () => void (await Promise.all(grants.map((grant) => grant.destroy()))),
    async [Symbol.asyncDispose]() {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}

async function createProvider(client: TestProvider['client'], consoleUrl: string): Promise<Provider> {
  const { privateKey } = await generateKeyPair('ES256', { extractable: true });
  return new Provider(client.issuer, {
    clients: [
      {
        client_id: client.clientId,
        client_secret: client.clientSecret,
        redirect_uris: [`${consoleUrl}/api/v1/login/oidc/callback`],
        grant_types: ['authorization_code', 'refresh_token'],
        id_token_signed_response_alg: 'ES256',
      },
    ],
    jwks: { keys: [await exportJWK(privateKey)] },
    cookies: { keys: ['test'] },
    pkce: { required: () => true },
    issueRefreshToken: () => true,
    rotateRefreshToken: true,
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId }) }),
    // A large token needs more than one cookie.
    extraTokenClaims: () => ({ groups: 'x'.repeat(3000) }),
    ttl: {
      AccessToken: TOKEN_LIFETIME_SECONDS,
      ...Object.fromEntries(
        ['Grant', 'IdToken', 'Interaction', 'RefreshToken', 'Session'].map((kind) => [kind, HOUR_SECONDS]),
      ),
    },
    features: {
      devInteractions: { enabled: false },
      resourceIndicators: {
        defaultResource: () => RESOURCE,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({
          scope: '',
          audience: 'kafka',
          accessTokenFormat: 'jwt',
          jwt: { sign: { alg: 'ES256' } },
        }),
      },
    },
  });
}
