// The fuzzer's attacks. Only those listed in `allAttacks` run.
import { ApiKey, ErrorCode, Reader, responseHeaderVersion } from '@moldau/protocol';
import { responseHeader } from '@moldau/protocol/messages/response-header';
import {
  newSaslAuthenticateRequest,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
} from '@moldau/protocol/messages/sasl-authenticate';
import { newSaslHandshakeRequest, saslHandshakeRequest } from '@moldau/protocol/messages/sasl-handshake';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import type { RandomBelow, StructValue } from '@moldau/protocol/test-support';
import type { Findings } from './findings.ts';
import { mutateFrame, randomBytes } from './mutate-frame.ts';
import { probe } from './probe.ts';
import {
  type ApiCodecs,
  hasUnknownServerError,
  type RandomRequest,
  type RequestGenerator,
} from './random-request.ts';
import { framed, RawConnection } from '../../harness/raw-connection.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';

export interface Target {
  readonly host: string;
  readonly port: number;
  /** Port of the SASL listener. Undefined when fuzzing an external broker. */
  readonly saslPort: number | undefined;
  /** Generates requests for the APIs that the broker advertises. */
  readonly requests: RequestGenerator;
  /** Generates AlterMirror and DescribeMirrors requests. */
  readonly mirrorRequests: RequestGenerator;
  /** Generates requests for all APIs, including unadvertised ones. */
  readonly allApiRequests: RequestGenerator;
  readonly apis: ReadonlyMap<number, ApiCodecs>;
  /** Problems that fail the run. */
  readonly findings: Findings;
  /** Suspicious behavior that is printed but does not fail the run. */
  readonly notes: Findings;
  /** Increments a counter for the final summary. */
  count(name: string, by?: number): void;
}

interface Attack {
  readonly name: string;
  /** Together, these runs should take about a second. */
  readonly runsPerRound: number;
  run(target: Target, random: RandomBelow): Promise<void>;
}

/** APIs whose response may wait for other members until the group's timeouts expire. */
const BLOCKING_APIS: ReadonlySet<number> = new Set([ApiKey.JoinGroup, ApiKey.SyncGroup]);
/** A broker that does not respond within this time is considered hung. */
const HANG_MS = DEFAULT_TIMEOUT_MS;

/**
 * Sends a sequence of well-formed requests with random content. The broker must return a decodable response
 * to each, or close the connection. This attack finds handlers that throw.
 */
const conversation: Attack = {
  name: 'conversation',
  runsPerRound: 20,
  async run(target, random) {
    using connection = await RawConnection.open(target.port, target.host);
    for (let remaining = 1 + random(20); remaining > 0 && !connection.closed; remaining--) {
      const request = target.requests.next();
      await connection.send(request.frame);
      target.count('requests');
      if (BLOCKING_APIS.has(request.apiKey)) return; // disconnect without waiting for the response
      if (request.apiKey === ApiKey.Produce && request.message['acks'] === 0) continue;
      const response = await connection.read(HANG_MS);
      if (response.kind === 'frame') checkResponse(target, request, response.bytes);
      else if (response.kind === 'timeout') {
        target.findings.add(`no response within ${HANG_MS / 1000} s`, describe(target, request));
        return;
      } else {
        target.count('requests that closed the connection');
        target.notes.add(
          `closed the connection instead of responding to ${label(target, request)} v${request.apiVersion}`,
          describe(target, request),
        );
      }
    }
  },
};

/** A mirror has many states, which a conversation about all APIs rarely reaches. */
const mirrors: Attack = {
  name: 'mirrors',
  runsPerRound: 10,
  run: (target, random) => conversation.run({ ...target, requests: target.mirrorRequests }, random),
};

function checkResponse(target: Target, request: RandomRequest, response: Buffer): void {
  target.count('responses');
  const api = target.apis.get(request.apiKey);
  try {
    const reader = new Reader(response);
    const header = responseHeader.decode(reader, responseHeaderVersion(request.apiKey, request.apiVersion));
    if (header.correlationId !== request.correlationId) {
      throw new Error(`correlation id ${header.correlationId} instead of ${request.correlationId}`);
    }
    const message = api?.response.codec.decode(reader, request.apiVersion);
    reader.expectEnd();
    if (request.apiKey === ApiKey.AlterMirror && (message as StructValue)['isApplied'] === true)
      target.count(`applied mirror operations, ${request.message['operation'] as string}`);
    if (hasUnknownServerError(message)) {
      target.findings.add(`UNKNOWN_SERVER_ERROR from ${label(target, request)}`, describe(target, request));
    }
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    target.findings.add(
      `undecodable response to ${label(target, request)}: ${reason}`,
      describe(target, request),
    );
  }
}

function label(target: Target, request: RandomRequest): string {
  return target.apis.get(request.apiKey)?.request.message.name ?? `API ${request.apiKey}`;
}

function describe(target: Target, request: RandomRequest): string {
  return `${label(target, request)} v${request.apiVersion}, frame ${request.frame.toString('base64').slice(0, 600)}`;
}

/** Metadata v1 for all topics. */
const METADATA_REQUEST = Buffer.from([0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0xff, 0xff, 0xff, 0xff]);
const METADATA_REQUESTS = Buffer.concat(Array.from({ length: 2000 }, () => METADATA_REQUEST));

/**
 * Sends many requests and never reads a response. The broker must apply backpressure instead of buffering
 * responses.
 */
const nonReadingClient: Attack = {
  name: 'non-reading client',
  runsPerRound: 1,
  async run(target, random) {
    using connection = await RawConnection.open(target.port, target.host);
    if (connection.closed) return;
    connection.stopReading();
    const end = performance.now() + 500 + random(500);
    // A write completes only when the kernel accepts the bytes, which never happens once the broker stops
    // reading.
    while (performance.now() < end && !connection.closed) {
      if (!(await connection.send(METADATA_REQUESTS, 1000))) break;
      target.count('requests from non-reading clients', 2000);
    }
  },
};

/** Sends a valid request a few bytes at a time. The broker must respond normally. */
const slowloris: Attack = {
  name: 'slowloris',
  runsPerRound: 3,
  async run(target, random) {
    using connection = await RawConnection.open(target.port, target.host);
    if (connection.closed) return;
    // ApiVersions v0, which has no body.
    const frame = Buffer.from([0, 0, 0, 14, 0, 18, 0, 0, 0, 0, 0, 7, 0, 4, 0x64, 0x72, 0x69, 0x70]);
    for (let at = 0; at < frame.length;) {
      const size = 1 + random(3);
      await connection.send(frame.subarray(at, at + size));
      await stimulusDelay(random(15));
      at += size;
    }
    target.count('slowly sent frames');
    const response = await connection.read(HANG_MS);
    if (response.kind !== 'frame') target.findings.add('a slowly sent request got no response');
    else if (new Reader(response.bytes).int32('correlationId') !== 7)
      target.findings.add('a slowly sent request got the wrong response');
  },
};

/** Maximum number of open connections. High enough to matter, but below the broker's connection limit. */
const MAX_HALF_OPEN = 100;
const halfOpenConnections: RawConnection[] = [];

/**
 * Sends a length and part of a frame, then stops. Some connections stay open for a while and others are
 * reset.
 */
const halfOpen: Attack = {
  name: 'half open',
  runsPerRound: 20,
  async run(target, random) {
    const connection = await RawConnection.open(target.port, target.host);
    if (connection.closed) return;
    // Up to the default socket.request.max.bytes (100 MB). The broker must not allocate memory before the
    // bytes arrive.
    const declaredLength = [10, 1000, 1_000_000, 104_857_600][random(4)]!;
    await connection.send(framed(randomBytes(random, random(10)), declaredLength));
    target.count('half-open connections');
    if (random(3) === 0) return connection.reset();
    halfOpenConnections.push(connection);
    if (halfOpenConnections.length > MAX_HALF_OPEN) halfOpenConnections.shift()?.[Symbol.dispose]();
    await stimulusDelay(5);
  },
};

/** Closes the remaining half-open connections. */
export function closeHalfOpen(): void {
  for (const connection of halfOpenConnections.splice(0)) connection[Symbol.dispose]();
}

const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER', 'MOLDAU-PEER', 'GSSAPI', ''];
const MESSAGES = [
  '\0al\0secret',
  '\0\0',
  'n,,n=al,r=abcdefghijkl',
  'c=biws,r=x,p=eA==',
  'n,,\x01auth=Bearer x.y.z\x01\x01',
  'id abcdefghijklmnop',
  '\x01',
  '',
];
const LENGTH_SIZE = 4;
const AUTHENTICATE_CORRELATION_ID = 7;

/**
 * Sends nearly valid SASL exchanges, with messages that are mutated, reordered or from another mechanism.
 * None may authenticate, and each must get a response or a disconnect.
 */
const saslExchanges: Attack = {
  name: 'sasl',
  runsPerRound: 4,
  async run(target, random) {
    if (target.saslPort === undefined) return;
    using connection = await RawConnection.open(target.saslPort, target.host);
    if (connection.closed) return;
    const version = random(2);
    const mechanism = newSaslHandshakeRequest({ mechanism: MECHANISMS[random(MECHANISMS.length)]! });
    await connection.send(encodeRequestFrame(saslHandshakeRequest, mechanism, version, 1, 'fuzz'));
    await connection.read(HANG_MS);
    for (let messages = 0; messages < 4 && !connection.closed; messages++) {
      const text = Buffer.from(MESSAGES[random(MESSAGES.length)]!, 'latin1');
      const authBytes = random(3) === 0 ? randomBytes(random, random(200)) : text;
      const frame =
        version === 0
          ? framed(authBytes)
          : encodeRequestFrame(
              saslAuthenticateRequest,
              newSaslAuthenticateRequest({ authBytes }),
              1,
              AUTHENTICATE_CORRELATION_ID,
              'fuzz',
            );
      const sent = random(4) === 0 ? mutateFrame(Buffer.from(frame), random) : frame;
      await connection.send(sent);
      target.count('SASL messages');
      const response = await connection.read(1000);
      if (
        response.kind !== 'frame' ||
        version === 0 ||
        sent !== frame ||
        response.bytes.readInt32BE(0) !== AUTHENTICATE_CORRELATION_ID
      )
        return;
      const { errorCode, authBytes: challenge } = saslAuthenticateResponse.decode(
        new Reader(response.bytes.subarray(LENGTH_SIZE)),
        1,
      );
      if (errorCode === ErrorCode.NONE && challenge.length === 0)
        target.findings.add(
          'a client authenticated without valid credentials',
          `${mechanism.mechanism}: ${text.toString('latin1')}`,
        );
    }
  },
};

/** Opens many connections concurrently, sends garbage on some, and then closes all of them. */
const manyConnections: Attack = {
  name: 'many connections',
  runsPerRound: 1,
  async run(target, random) {
    const opened = await Promise.all(
      Array.from({ length: 50 + random(150) }, () => RawConnection.open(target.port, target.host)),
    );
    const connections = opened.filter((connection) => !connection.closed);
    target.count('flood connections', connections.length);
    await Promise.all(
      connections.filter(() => random(4) === 0).map((connection) => connection.send(randomBytes(random, 20))),
    );
    for (const connection of connections) {
      if (random(2) === 0) connection.reset();
      else connection[Symbol.dispose]();
    }
    // The broker accepts connections in order, so this one gets its response after the flood.
    await probe(target.host, target.port, HANG_MS);
  },
};

/**
 * Sends corrupted requests: flipped bits, wrong lengths, huge arrays, wrong versions and APIs, and truncated
 * or repeated parts. One write contains several, so that a misparsed request affects the next.
 */
const mutatedRequests: Attack = {
  name: 'mutated requests',
  runsPerRound: 30,
  async run(target, random) {
    using connection = await RawConnection.open(target.port, target.host);
    for (let writes = 1 + random(6); writes > 0 && !connection.closed; writes--) {
      const frames = Array.from({ length: 1 + random(4) }, () => {
        const request = random(8) === 0 ? target.allApiRequests.next() : target.requests.next();
        return random(6) === 0 ? request.frame : mutateFrame(request.frame, random);
      });
      await connection.send(Buffer.concat(frames));
      target.count('mutated frames', frames.length);
      await connection.read(2);
    }
    if (random(4) === 0) connection.reset();
  },
};

/** Sends random bytes, with and without a correct length prefix. */
const randomBytesAttack: Attack = {
  name: 'random bytes',
  runsPerRound: 30,
  async run(target, random) {
    using connection = await RawConnection.open(target.port, target.host);
    for (let frames = 1 + random(8); frames > 0 && !connection.closed; frames--) {
      const bytes = randomBytes(random, random(300));
      await connection.send(random(2) === 0 ? bytes : framed(bytes));
      target.count('random frames');
    }
    await connection.read(5);
  },
};

export const allAttacks: readonly Attack[] = [
  conversation,
  mirrors,
  mutatedRequests,
  randomBytesAttack,
  slowloris,
  halfOpen,
  saslExchanges,
  nonReadingClient,
  manyConnections,
];
