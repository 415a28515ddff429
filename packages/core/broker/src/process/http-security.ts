// Applies a broker's users, ACLs and certificates to the HTTP listener of `moldau serve`. The module is
// loaded only if that listener needs authentication or TLS.
import { BUILT_IN_CONNECT } from '@moldau/protocol';
import { AclOperation, CLUSTER_NAME, ResourceType } from '@moldau/protocol/acls';
import { HttpAuthenticator } from '../security/sasl/http-authenticator.ts';
import type { ReadUrl } from '../security/sasl/jwt-validator.ts';
import type { Broker } from './broker.ts';

export { ListenerCertificates, readStoresAsPem } from '../security/tls/listener-certificates.ts';
export { createCertificateMapper } from '../security/tls/principal-mapping.ts';

type HttpSecurity = Pick<HttpAuthenticator, 'authenticate'>;

/** Uses the first listener that requires SASL. Returns undefined if there is none. */
export function createHttpSecurity({ context }: Broker, readUrl: ReadUrl): HttpSecurity | undefined {
  const sasl = context.config.listeners.find((listener) => listener.sasl !== undefined)?.sasl;
  if (sasl === undefined) return undefined;
  const authenticator = new HttpAuthenticator(sasl, {
    ...context,
    readUrl,
    image: () => context.metadata.image,
    failureDelayMs: () => context.config.connectionFailedAuthenticationDelayMs,
  });
  let failures = 0;
  context.metrics.register((out) => out.set('moldau_authentication_failures_total', failures, 'HTTP'));
  return {
    async authenticate(credentials, address) {
      const user = await authenticator.authenticate(credentials, address);
      if (user !== undefined && user !== BUILT_IN_CONNECT.user) return user;
      failures += 1;
      return undefined;
    },
  };
}

/** Returns true if the user has the DESCRIBE permission on the cluster. A denial is audited. */
export function canDescribeCluster({ context }: Broker, principal: string, clientHost: string): boolean {
  const client = { principal, clientHost };
  if (context.access.isAllowed(client, AclOperation.DESCRIBE, ResourceType.CLUSTER, CLUSTER_NAME))
    return true;
  context.audit.denied(client, 'describe', `cluster ${CLUSTER_NAME}`);
  return false;
}
