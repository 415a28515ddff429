// Loads the certificates of each TLS listener. The brokers of a process share them.
import assert from 'node:assert/strict';
import type { ListenerTls, Network } from '@moldau/runtime';
import { ListenerCertificates, type CertificateDeps } from '../security/tls/listener-certificates.ts';
import { createCertificateMapper } from '../security/tls/principal-mapping.ts';
import type { ListenerTlsContext } from '../network/listener-context.ts';
import type { BrokerConfig } from '../config/broker-config.ts';
import type { TlsConfig } from '../config/tls-config.ts';

export interface ListenersTls {
  /** The TLS context of each TLS listener, keyed by listener name. */
  readonly byListener: ReadonlyMap<string, ListenerTlsContext>;
  /** The certificates of each TLS listener, keyed by listener name. */
  readonly certificates: ReadonlyMap<string, ListenerCertificates>;
  close(): void;
}

/**
 * Loads the certificates of all TLS listeners.
 *
 * @param getCurrentConfig returns the current broker config
 * @throws CertificateError
 */
export async function openListenersTls(
  { listeners }: BrokerConfig,
  getCurrentConfig: () => BrokerConfig,
  deps: CertificateDeps & { readonly network: Network },
): Promise<ListenersTls> {
  const opened = new Map<string, ListenerCertificates>();
  const close = (): void => opened.forEach((certificates) => certificates.close());
  const byListener = new Map<string, ListenerTlsContext>();
  try {
    for (const { name, tls } of listeners) {
      if (tls === undefined) continue;
      assert(deps.network.tlsDialer !== undefined, 'this Network implementation does not support TLS');
      const config = (): TlsConfig =>
        getCurrentConfig().listeners.find((listener) => listener.name === name)?.tls ?? tls;
      const certificates = await ListenerCertificates.open(name, config, deps);
      opened.set(name, certificates);
      const listener: ListenerTls = {
        context: () => certificates.context,
        clientAuth: config().clientAuth,
      };
      byListener.set(name, { listener, toPrincipal: createCertificateMapper(tls.principalMappingRules) });
    }
  } catch (error) {
    close();
    throw error;
  }
  return { byListener, certificates: opened, close };
}
