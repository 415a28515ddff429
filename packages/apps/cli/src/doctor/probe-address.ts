// Probes one address in the same steps as a client: DNS, TCP, TLS and the first request. It stops at the
// first step that fails.

import { lookup } from 'node:dns/promises';
import { connect as connectPlain, isIP, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import { apiVersionsRequest, newApiVersionsRequest } from '@moldau/protocol/messages/api-versions';
import type { TlsConfig } from '../command/connection-options.ts';
import { pluralize } from '../output/format.ts';
import { failure, ok, warning, type Finding } from './finding.ts';

const DAY_MS = 86_400_000;
/** Warn about certificates that expire within this many days. */
const EXPIRY_WARNING_DAYS = 30;
/**
 * A TCP connect that takes at least this long gets a warning. A likely cause is that one of the host's IP
 * addresses does not respond.
 */
const SLOW_CONNECT_MS = 1000;

export interface ProbedAddress {
  readonly findings: readonly Finding[];
  /** True if the address responded to a Kafka request. */
  readonly isKafka: boolean;
}

export async function probeAddress(
  host: string,
  port: number,
  tls: TlsConfig | undefined,
  timeout: number,
): Promise<ProbedAddress> {
  const findings: Finding[] = [];
  const address = `${host}:${port}`;
  if (isIP(host) === 0) {
    const dnsFinding = await checkDns(host);
    findings.push(dnsFinding);
    if (dnsFinding.verdict === 'failure') return { findings, isKafka: false };
  }
  const tcp = await openTcp(host, port, timeout);
  findings.push(tcp.finding);
  if (tcp.socket === undefined) return { findings, isKafka: false };
  let socket: Socket = tcp.socket;
  try {
    if (tls !== undefined) {
      const secured = await openTls(tcp.socket, host, address, tls, timeout);
      if (secured.socket === undefined) {
        const plain = (await speaksPlainKafka(host, port, timeout)) ? plaintextFinding(address) : undefined;
        return {
          findings: [...findings, ...(plain === undefined ? secured.findings : [plain])],
          isKafka: false,
        };
      }
      findings.push(...secured.findings);
      ({ socket } = secured);
    }
    const response = await sendProbeRequest(socket, timeout);
    if (response === 'kafka') {
      findings.push(ok(`Kafka at ${address}`, 'responds'));
      return { findings, isKafka: true };
    }
    findings.push(await diagnoseNonKafka(host, port, address, tls, response, timeout));
    return { findings, isKafka: false };
  } finally {
    socket.destroy();
    tcp.socket.destroy();
  }
}

async function checkDns(host: string): Promise<Finding> {
  const check = `DNS of ${host}`;
  try {
    const addresses = await lookup(host, { all: true });
    return ok(check, addresses.map(({ address }) => address).join(', '));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return failure(
      check,
      `the name cannot be resolved (${code ?? 'no reason given'})`,
      "Check the spelling. A name that a broker advertises may resolve only inside the broker's " +
        "network. In that case, change advertised.listeners, or add the name to this machine's hosts " +
        'file.',
    );
  }
}

interface TcpProbe<S> {
  readonly finding: Finding;
  readonly socket: S | undefined;
}

function openTcp(host: string, port: number, timeout: number): Promise<TcpProbe<Socket>> {
  const check = `TCP to ${host}:${port}`;
  const started = performance.now();
  return new Promise((resolve) => {
    const socket = connectPlain({ host, port, timeout, autoSelectFamily: true });
    const fail = (detail: string, advice: string): void => {
      socket.destroy();
      resolve({ finding: failure(check, detail, advice), socket: undefined });
    };
    socket.once('connect', () => {
      const ms = performance.now() - started;
      socket.setTimeout(0);
      const detail = `connected to ${socket.remoteAddress ?? host} in ${ms.toFixed(1)} ms`;
      const finding =
        ms < SLOW_CONNECT_MS
          ? ok(check, detail)
          : warning(
              check,
              detail,
              "The connection is slow. One of the host's addresses (IPv6?) may not respond, or the network " +
                'latency is high.',
            );
      resolve({ finding, socket });
    });
    socket.once('timeout', () =>
      fail(
        `no response within ${timeout} ms`,
        'A firewall drops the packets, or the machine is down. Check that the port is open.',
      ),
    );
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ECONNREFUSED')
        fail(
          'connection refused: nothing is listening',
          'Check that the broker is running on this port, and that its listeners config includes this ' +
            'address and not only localhost.',
        );
      else fail(error.message, 'Check the address and the network path.');
    });
  });
}

interface TlsProbe {
  readonly findings: readonly Finding[];
  readonly socket: TLSSocket | undefined;
}

function openTls(
  socket: Socket,
  host: string,
  address: string,
  tls: TlsConfig,
  timeout: number,
): Promise<TlsProbe> {
  const check = `TLS with ${address}`;
  const servername = tls.servername ?? host;
  return new Promise((resolve) => {
    const name = isIP(servername) === 0 ? { servername } : {};
    const secure = connectTls({ socket, host, ...tls, ...name, rejectUnauthorized: false, timeout });
    const fail = (detail: string, advice: string): void =>
      resolve({ findings: [failure(check, detail, advice)], socket: undefined });
    secure.once('timeout', () =>
      fail('the handshake timed out', 'The port may not use TLS. Try without --tls.'),
    );
    secure.once('close', () =>
      fail(
        'the broker closed the connection during the handshake',
        'The broker may require a client certificate. Pass --tls-cert and --tls-key.',
      ),
    );
    secure.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ERR_SSL_WRONG_VERSION_NUMBER' || error.code === 'ERR_SSL_PACKET_LENGTH_TOO_LONG') {
        fail('the port does not speak TLS', 'Omit --tls, or use the port of the TLS listener.');
      } else fail(error.message, 'Check --tls-ca, --tls-cert and --tls-key.');
    });
    secure.once('secureConnect', () => {
      secure.removeAllListeners('close');
      resolve({ findings: checkCertificate(secure, check, tls), socket: secure });
    });
  });
}

function checkCertificate(secure: TLSSocket, check: string, tls: TlsConfig): readonly Finding[] {
  const certificate = secure.getPeerCertificate();
  const validTo = Date.parse(certificate.valid_to);
  const validFrom = Date.parse(certificate.valid_from);
  const protocol = secure.getProtocol() ?? 'TLS';
  // The Node.js typings declare `authorizationError` as an Error, but it is actually an error code string or
  // null.
  const verifyError = secure.authorizationError as unknown as string | null;
  const findings: Finding[] = [];
  if (verifyError === null || verifyError === undefined)
    findings.push(ok(check, `${protocol}, certificate of ${String(certificate.subject?.CN ?? 'no name')}`));
  else if (tls.rejectUnauthorized === false) {
    findings.push(
      warning(
        check,
        `${protocol}; the certificate would be rejected: ${verifyError}`,
        'It is accepted only because of --tls-insecure.',
      ),
    );
  } else findings.push(failure(check, describeVerifyError(verifyError), adviceForVerifyError(verifyError)));
  const days = Math.floor((validTo - Date.now()) / DAY_MS);
  if (validFrom > Date.now())
    findings.push(
      failure(
        `${check}: clock`,
        `the certificate is not valid until ${new Date(validFrom).toISOString()}`,
        "This machine's clock is slow. Synchronize it with NTP.",
      ),
    );
  else if (days >= 0 && days < EXPIRY_WARNING_DAYS)
    findings.push(
      warning(`${check}: expiry`, `the certificate expires in ${pluralize(days, 'day')}`, 'Renew it.'),
    );
  return findings;
}

/**
 * Describes the verification error in words, and includes the OpenSSL code so that users can search for it.
 */
function describeVerifyError(code: string): string {
  const reason = /SELF_SIGNED/.test(code)
    ? 'the certificate or its CA is not trusted'
    : /UNABLE_TO_(?:GET|VERIFY)/.test(code)
      ? 'its CA is unknown'
      : /ALTNAME/.test(code)
        ? 'it was issued for a different host name'
        : /EXPIRED/.test(code)
          ? 'it has expired'
          : undefined;
  return reason === undefined
    ? `the certificate is rejected: ${code}`
    : `the certificate is rejected: ${reason} (${code})`;
}

function adviceForVerifyError(verifyError: string): string {
  if (/SELF_SIGNED|UNABLE_TO_(?:GET|VERIFY)/.test(verifyError))
    return 'Pass the CA certificate with --tls-ca.';
  if (/ALTNAME/.test(verifyError))
    return 'Connect with the host name in the certificate, or pass that name with --tls-server-name.';
  if (/EXPIRED/.test(verifyError))
    return "Renew the broker's certificate. If it should still be valid, check this machine's clock.";
  return "Check --tls-ca and the broker's certificate.";
}

type ProbeResponse = 'kafka' | 'tls' | 'http' | 'closed' | 'silent' | 'other';

/** Sends ApiVersions v0, which every broker supports, and classifies the response. */
async function sendProbeRequest(socket: Socket, timeout: number): Promise<ProbeResponse> {
  const correlationId = 0x6d6f6c64;
  socket.write(
    encodeRequestFrame(apiVersionsRequest, newApiVersionsRequest({}), 0, correlationId, 'moldau-doctor'),
  );
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve('silent'), timeout);
    const finish = (response: ProbeResponse): void => {
      clearTimeout(timer);
      resolve(response);
    };
    const onData = (chunk: Buffer): void => {
      if (chunk[0] === 0x15 && chunk[1] === 3) finish('tls');
      else if (chunk.subarray(0, 5).toString('latin1') === 'HTTP/') finish('http');
      else if (chunk.length >= 8 && chunk.readInt32BE(4) === correlationId) finish('kafka');
      else finish('other');
    };
    socket.once('data', onData);
    socket.once('close', () => finish('closed'));
    socket.once('error', () => finish('closed'));
  });
}

async function diagnoseNonKafka(
  host: string,
  port: number,
  address: string,
  tls: TlsConfig | undefined,
  response: ProbeResponse,
  timeout: number,
): Promise<Finding> {
  const check = `Kafka at ${address}`;
  if (response === 'http')
    return failure(check, 'responds with HTTP', "This is a web server, not a broker. Use the broker's port.");
  if (tls === undefined && (response === 'tls' || (await speaksTls(host, port, timeout)))) {
    return failure(check, 'the port speaks TLS', 'Add --tls, and --tls-ca if the broker uses a private CA.');
  }
  if (response === 'closed') return diagnoseClosedConnection(check, tls);
  if (response === 'silent')
    return failure(
      check,
      `no response within ${timeout} ms`,
      'Something is listening, but it does not respond to Kafka requests. Check the port, and ' +
        'whether the broker is starting or overloaded.',
    );
  return failure(check, 'the response is not in the Kafka protocol', "Use the broker's port.");
}

function diagnoseClosedConnection(check: string, tls: TlsConfig | undefined): Finding {
  const reason = 'the connection was closed after the first request';
  if (tls === undefined)
    return failure(check, reason, 'This may not be a broker, or it may require TLS. Try --tls.');
  // With TLS 1.3, a broker rejects a client certificate only after the handshake has completed.
  const certificateAdvice =
    tls.cert === undefined
      ? 'The broker requires a client certificate. Pass --tls-cert and --tls-key.'
      : 'The broker does not trust this client certificate. Use one (--tls-cert, --tls-key) signed by ' +
        'a CA that the broker trusts.';
  return failure(check, reason, `${certificateAdvice} If that does not help, this may not be a broker.`);
}

function plaintextFinding(address: string): Finding {
  return failure(
    `TLS with ${address}`,
    'the port speaks Kafka without TLS',
    'Omit --tls, or use the port of the TLS listener.',
  );
}

async function speaksPlainKafka(host: string, port: number, timeout: number): Promise<boolean> {
  const { socket } = await openTcp(host, port, timeout);
  if (socket === undefined) return false;
  try {
    return (await sendProbeRequest(socket, timeout)) === 'kafka';
  } finally {
    socket.destroy();
  }
}

function speaksTls(host: string, port: number, timeout: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connectTls({ host, port, rejectUnauthorized: false, timeout });
    const finish = (isTls: boolean): void => {
      socket.destroy();
      resolve(isTls);
    };
    socket.once('secureConnect', () => finish(true));
    socket.once('timeout', () => finish(false));
    socket.on('error', () => finish(false));
  });
}
