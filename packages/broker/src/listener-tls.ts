// Loads the certificates of each TLS listener. The brokers of a process share them.
import assert from 'node:assert/strict';
import type { ListenerTls, Network } from '@moldau/runtime';
import { ListenerCertificates, type CertificateSurroundings } from './security/tls/listener-certificates.ts';
import { userOfCertificate } from './security/tls/user-of-certificate.ts';
import type { DoorTls } from './server/door.ts';
import type { BrokerSettings } from './settings/broker-settings.ts';
import type { TlsSettings } from './settings/tls-settings.ts';

export interface ListenersTls {
  /** Keyed by listener name. Contains only TLS listeners. */
  readonly doors: ReadonlyMap<string, DoorTls>;
  close(): void;
}

/**
 * @param current returns the current broker config
 * @throws CertificateError
 */
export async function openListenersTls(
  { listeners }: BrokerSettings,
  current: () => BrokerSettings,
  surroundings: CertificateSurroundings & { readonly network: Network },
): Promise<ListenersTls> {
  const opened: ListenerCertificates[] = [];
  const close = (): void => opened.forEach((certificates) => certificates.close());
  const doors = new Map<string, DoorTls>();
  try {
    for (const { name, tls } of listeners) {
      if (tls === undefined) continue;
      assert(surroundings.network.secured !== undefined, 'this Network implementation does not support TLS');
      const settings = (): TlsSettings =>
        current().listeners.find((listener) => listener.name === name)?.tls ?? tls;
      const certificates = await ListenerCertificates.open(name, settings, surroundings);
      opened.push(certificates);
      const listener: ListenerTls = {
        context: () => certificates.context,
        clientAuth: settings().clientAuth,
      };
      doors.set(name, { listener, userOf: userOfCertificate(tls.principalMappingRules) });
    }
  } catch (error) {
    close();
    throw error;
  }
  return { doors, close };
}
