// Chooses and loads the certificate of the HTTP listener: the files from --http-tls-cert and --http-tls-key,
// or else the certificate of the broker's first listener. If requests need a client certificate, the
// listener that requests those certificates provides the truststore and the default keystore.
//
// Invariant: a renewed certificate is used without a restart.
import { resolve } from 'node:path';
import { type BrokerConfig, parseBrokerConfig } from '@moldau/broker/config';
import type { ListenerCertificates } from '@moldau/broker/http-security';
import type { Logger } from '@moldau/broker/logger';
import type { Clock } from '@moldau/runtime';
import { NodeDisk } from '@moldau/runtime/node/files';
import type { ServerOptions } from '../server-options.ts';

/**
 * Returns undefined if the listener does not use TLS.
 *
 * @param brokerConfig returns the current config, so that a dynamic change of the keystore is followed too
 * @throws Error if the certificate cannot be loaded
 */
export async function openHttpCertificates(
  options: ServerOptions,
  brokerConfig: () => BrokerConfig,
  deps: { readonly clock: Clock; readonly logger: Logger },
): Promise<ListenerCertificates | undefined> {
  const flagConfig = toFlagConfig(options);
  const currentTls = () => {
    const clientAuth = findClientAuthTls(brokerConfig());
    if (flagConfig === undefined) return clientAuth ?? brokerConfig().listeners[0]?.tls;
    const tls = flagConfig.listeners[0]!.tls!;
    return clientAuth === undefined ? tls : { ...tls, trusted: clientAuth.trusted };
  };
  const initialTls = currentTls();
  if (options.httpTls === 'off' || initialTls === undefined) return undefined;
  const { ListenerCertificates } = await import('@moldau/broker/http-security');
  return ListenerCertificates.open('HTTP', () => currentTls() ?? initialTls, {
    ...deps,
    disk: new NodeDisk(),
  });
}

/**
 * Returns the TLS config whose client certificates HTTP requests need. That is the config of the first SASL
 * listener if it requires them. Without SASL, it is that of the first listener that requests them.
 */
export function findClientAuthTls({ listeners }: BrokerConfig): BrokerConfig['listeners'][number]['tls'] {
  const withSasl = listeners.find(({ sasl }) => sasl !== undefined);
  if (withSasl !== undefined) return withSasl.tls?.clientAuth === 'required' ? withSasl.tls : undefined;
  return listeners.find(({ tls }) => tls !== undefined && tls.clientAuth !== 'none')?.tls;
}

/** Expresses the certificate flags as the config of a TLS listener, which provides the other TLS defaults. */
function toFlagConfig({ httpTlsCert, httpTlsKey }: ServerOptions): BrokerConfig | undefined {
  if (httpTlsCert === undefined || httpTlsKey === undefined) return undefined;
  const entries = [
    'listeners=SSL://:0',
    `ssl.keystore.location=${resolve(httpTlsCert)}`,
    `moldau.ssl.keystore.key.location=${resolve(httpTlsKey)}`,
  ];
  return parseBrokerConfig('', entries, {}).config;
}
