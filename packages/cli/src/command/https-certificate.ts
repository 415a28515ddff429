// Loads the certificate that --http-tls-cert and --http-tls-key name, for a command that serves HTTP.
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { usageFailure } from './command-failure.ts';

export interface CertificateFlags {
  readonly httpTlsCert?: string;
  readonly httpTlsKey?: string;
}

/**
 * Returns undefined if neither flag is set.
 *
 * @throws CommandFailure
 */
export function loadCertificate({ httpTlsCert, httpTlsKey }: CertificateFlags): SecureContext | undefined {
  if (httpTlsCert === undefined && httpTlsKey === undefined) return undefined;
  if (httpTlsCert === undefined || httpTlsKey === undefined)
    throw usageFailure('--http-tls-cert and --http-tls-key must be used together.');
  try {
    return createSecureContext({ cert: readFileSync(httpTlsCert), key: readFileSync(httpTlsKey) });
  } catch (error) {
    throw usageFailure(`Cannot load the HTTPS certificate: ${(error as Error).message}`);
  }
}
