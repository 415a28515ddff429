// Loads the certificate that --http-tls-cert and --http-tls-key name, for a command that serves HTTP.
//
// Invariant: a command does not lend its own client certificate to remote users who have only a password,
// unless the operator permits it.
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import type { ConnectOptions } from '@moldau/client';
import type { Command } from 'commander';
import { usageFailure } from './command-failure.ts';

export interface CertificateFlags {
  readonly httpTlsCert?: string;
  readonly httpTlsKey?: string;
  readonly httpTlsClientCa?: string;
  readonly allowPasswordOnly?: boolean;
}

export function addCertificateOptions(command: Command): Command {
  return command
    .option('--http-tls-cert <file>', 'serve HTTPS with this certificate chain (PEM)')
    .option('--http-tls-key <file>', 'private key for --http-tls-cert (PEM)')
    .option('--http-tls-client-ca <file>', 'require a client certificate that one of these CAs issued (PEM)')
    .option(
      '--allow-password-only',
      'let users log in without a client certificate, although this command has one',
    );
}

/**
 * Call it if users log in from other machines.
 *
 * @throws CommandFailure if they would need fewer factors than the cluster requires of this command
 */
export function checkLoginFactors(flags: CertificateFlags, { tls }: ConnectOptions): void {
  const hasCertificate = typeof tls === 'object' && tls.cert !== undefined;
  if (hasCertificate && flags.httpTlsClientCa === undefined && flags.allowPasswordOnly !== true)
    throw usageFailure(
      'This command connects with a client certificate, but its users would need only a password.',
      'Require a certificate of them with --http-tls-client-ca, or pass --allow-password-only.',
    );
}

/**
 * Returns undefined if no certificate flag is set.
 *
 * @throws CommandFailure
 */
export function loadCertificate({
  httpTlsCert,
  httpTlsKey,
  httpTlsClientCa,
}: CertificateFlags): SecureContext | undefined {
  if (httpTlsCert === undefined && httpTlsKey === undefined) {
    if (httpTlsClientCa === undefined) return undefined;
    throw usageFailure('--http-tls-client-ca requires --http-tls-cert and --http-tls-key.');
  }
  if (httpTlsCert === undefined || httpTlsKey === undefined)
    throw usageFailure('--http-tls-cert and --http-tls-key must be used together.');
  try {
    const ca = httpTlsClientCa === undefined ? undefined : readFileSync(httpTlsClientCa);
    if (ca?.includes('-----BEGIN CERTIFICATE-----') === false)
      throw new Error(`${httpTlsClientCa} contains no PEM certificate.`);
    const [cert, key] = [readFileSync(httpTlsCert), readFileSync(httpTlsKey)];
    // Without a session id context, OpenSSL fails a resumed handshake if it requests client certificates.
    return createSecureContext({ cert, key, ca, sessionIdContext: 'moldau' });
  } catch (error) {
    throw usageFailure(`Cannot load the HTTPS certificate: ${(error as Error).message}`);
  }
}
