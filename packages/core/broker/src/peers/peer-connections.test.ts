// Tests broker-to-broker requests with lost responses, disconnects and slow peers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiKey, Reader, requestHeaderVersion, responseHeaderVersion, Writer } from '@moldau/protocol';
import { requestHeader } from '@moldau/protocol/messages/request-header';
import {
  newWriteTxnMarkersRequest,
  newWriteTxnMarkersResponse,
  writeTxnMarkersRequest,
  type WriteTxnMarkersRequest,
  writeTxnMarkersResponse,
  type WriteTxnMarkersResponse,
} from '@moldau/protocol/messages/write-txn-markers';
import type { Connection } from '@moldau/runtime';
import { SimulatedNetwork, SimulatedScheduler } from '@moldau/runtime/simulated';
import { PeerConnections } from './peer-connections.ts';
import { InProcessConnections, PeerError } from './peers.ts';

const ADDRESS = { host: 'b', port: 9 };
const WRITE_MARKERS = { request: writeTxnMarkersRequest, response: writeTxnMarkersResponse };

/** How the fake peer handles a request. It may reply or stay unresponsive. */
type Behaviour = (
  request: WriteTxnMarkersRequest,
  reply: (response: WriteTxnMarkersResponse) => void,
  connection: Connection,
) => void;

interface Fixture {
  readonly scheduler: SimulatedScheduler;
  readonly network: SimulatedNetwork;
  readonly peers: PeerConnections;
  behaviour: Behaviour;
  /** Whether the peer is in the cluster metadata. */
  isMember: boolean;
  /** The number of connections that the peer has accepted. */
  connections: number;
  listen(): Promise<() => Promise<void>>;
  send(producerId: number): Promise<string>;
  sleep(ms: number): Promise<void>;
}

function start(seed: number): Fixture {
  const scheduler = SimulatedScheduler.fromSeed(seed);
  const network = new SimulatedNetwork({ scheduler });
  const peers = new PeerConnections({
    brokerId: 1,
    network: network.host('a'),
    clock: scheduler.clock,
    random: scheduler.random.fork(),
    findAddress: (id) => (id === 2 && fixture.isMember ? ADDRESS : undefined),
    handleLocally: async (apiKey, request) => ({ apiKey, own: request }),
    inProcessConnections: new InProcessConnections(),
    getMembership: () => undefined,
    requestTimeoutMs: 1_000,
  });
  const fixture: Fixture = {
    scheduler,
    network,
    peers,
    behaviour: respond,
    isMember: true,
    connections: 0,
    listen: async () => {
      const listener = await network.host('b').listen(ADDRESS, (connection) => {
        fixture.connections++;
        return serve(connection, (request, reply) => fixture.behaviour(request, reply, connection));
      });
      return () => listener.close();
    },
    send: async (producerId) => {
      try {
        const { markers } = await peers.send(2, WRITE_MARKERS, markerRequest(producerId));
        return markers.map((marker) => marker.producerId).join();
      } catch (error) {
        assert(error instanceof PeerError, String(error));
        return error.code;
      }
    },
    sleep: (ms) =>
      new Promise((resolve) => {
        scheduler.clock.setTimer(ms, resolve);
      }),
  };
  return fixture;
}

const markerRequest = (producerId: number): WriteTxnMarkersRequest =>
  newWriteTxnMarkersRequest({
    markers: [
      {
        producerId,
        producerEpoch: 1,
        transactionResult: true,
        topics: [],
        coordinatorEpoch: 1,
        transactionVersion: 2,
      },
    ],
  });

const respond: Behaviour = (request, reply) =>
  reply(
    newWriteTxnMarkersResponse({
      markers: request.markers.map(({ producerId }) => ({ producerId, topics: [] })),
    }),
  );

/** A minimal fake broker that serves WriteTxnMarkers. */
function serve(connection: Connection, handle: Behaviour) {
  let received = Buffer.alloc(0);
  return {
    data(bytes: Uint8Array): void {
      received = Buffer.concat([received, bytes]);
      while (received.length >= 4 && received.length >= 4 + received.readInt32BE(0)) {
        const end = 4 + received.readInt32BE(0);
        const reader = new Reader(Buffer.from(received.subarray(4, end)));
        received = received.subarray(end);
        const version = writeTxnMarkersRequest.highestVersion;
        const header = requestHeader.decode(reader, requestHeaderVersion(ApiKey.WriteTxnMarkers, version));
        assert.equal(header.requestApiKey, ApiKey.WriteTxnMarkers);
        assert.equal(header.clientId, 'broker-1');
        const reply = (response: WriteTxnMarkersResponse): void => {
          const writer = new Writer();
          writer.int32(0, 'length');
          writer.int32(header.correlationId, 'correlationId');
          if (responseHeaderVersion(ApiKey.WriteTxnMarkers, version) >= 1) writer.unknownTags(undefined);
          writeTxnMarkersResponse.encode(writer, response, version);
          writer.patchInt32(0, writer.length - 4);
          connection.write([writer.toBytes()]);
        };
        handle(writeTxnMarkersRequest.decode(reader, version), reply, connection);
      }
    },
    drain(): void {},
    closed(): void {},
  };
}

/** Runs a test with several seeds, so that the bytes arrive in different chunks. */
function testWithSeeds(name: string, body: (fixture: Fixture) => Promise<void>): void {
  void test(name, async () => {
    for (const seed of [1, 2, 3, 4, 5]) {
      const fixture = start(seed);
      await fixture.scheduler.run(body(fixture));
    }
  });
}

testWithSeeds('pipelines requests over one connection and matches each response', async (fixture) => {
  await fixture.listen();
  const responses = await Promise.all([1, 2, 3, 4, 5].map((id) => fixture.send(id)));
  assert.deepEqual(responses, ['1', '2', '3', '4', '5']);
  assert.equal(await fixture.send(6), '6');
  assert.equal(fixture.connections, 1);
});

testWithSeeds(
  'fails pending requests immediately when an unresponsive broker leaves the cluster',
  async (fixture) => {
    await fixture.listen();
    fixture.behaviour = () => {};
    const pending = fixture.send(1);
    await fixture.sleep(500);
    fixture.peers.onBrokersChanged();
    fixture.isMember = false;
    fixture.peers.onBrokersChanged();
    assert.equal(await pending, 'UNKNOWN_BROKER');
    fixture.isMember = true;
    fixture.behaviour = respond;
    assert.equal(await fixture.send(2), '2', 'the broker has rejoined');
  },
);

testWithSeeds('handles a request to itself without a connection', async (fixture) => {
  const request = markerRequest(1);
  assert.deepEqual(await fixture.peers.send(1, WRITE_MARKERS, request), {
    apiKey: ApiKey.WriteTxnMarkers,
    own: request,
  });
});

testWithSeeds(
  'fails for an unreachable or unknown broker and connects once it is listening',
  async (fixture) => {
    assert.equal(await fixture.send(1), 'UNREACHABLE');
    assert.equal(await fixture.send(2), 'UNREACHABLE', 'fails immediately during the backoff');
    await assert.rejects(fixture.peers.send(3, WRITE_MARKERS, markerRequest(1)), { code: 'UNKNOWN_BROKER' });
    await fixture.listen();
    await fixture.sleep(100);
    assert.equal(await fixture.send(3), '3');
  },
);

testWithSeeds('caps the reconnect backoff for a broker that stays unreachable', async (fixture) => {
  for (let attempt = 0; attempt < 20; attempt++) {
    await fixture.send(attempt);
    await fixture.sleep(200);
  }
  await fixture.listen();
  await fixture.sleep(1_300);
  assert.equal(await fixture.send(3), '3');
});

testWithSeeds('a disconnect fails pending requests and the next request reconnects', async (fixture) => {
  await fixture.listen();
  fixture.behaviour = (request, reply, connection) => {
    if (request.markers[0]?.producerId === 2) connection.destroy();
    else if (request.markers[0]?.producerId === 1) respond(request, reply, connection);
  };
  assert.equal(await fixture.send(1), '1');
  assert.deepEqual(await Promise.all([2, 3].map((id) => fixture.send(id))), ['UNREACHABLE', 'UNREACHABLE']);
  fixture.behaviour = respond;
  assert.equal(await fixture.send(4), '4');
  assert.equal(fixture.connections, 2);
});

testWithSeeds(
  'times out a lost response and never matches a late response to another request',
  async (fixture) => {
    await fixture.listen();
    const late: (() => void)[] = [];
    fixture.behaviour = (request, reply, connection) => late.push(() => respond(request, reply, connection));
    const before = fixture.scheduler.clock.monotonic();
    assert.deepEqual(await Promise.all([1, 2].map((id) => fixture.send(id))), ['TIMED_OUT', 'UNREACHABLE']);
    assert.equal(fixture.scheduler.clock.monotonic() - before < 1_500, true);
    fixture.behaviour = respond;
    const next = fixture.send(3);
    for (const sendLate of late) sendLate();
    assert.equal(await next, '3');
  },
);

testWithSeeds('waits for a slow peer within the timeout', async (fixture) => {
  await fixture.listen();
  fixture.behaviour = (request, reply, connection) => {
    void fixture.sleep(900).then(() => respond(request, reply, connection));
  };
  assert.equal(await fixture.send(1), '1');
});

testWithSeeds('a malformed response closes the connection and later requests succeed', async (fixture) => {
  await fixture.listen();
  fixture.behaviour = (_request, _reply, connection) =>
    connection.write([Uint8Array.of(0x7f, 0xff, 0xff, 0xff, 1, 2, 3, 4)]);
  assert.equal(await fixture.send(1), 'UNREACHABLE');
  fixture.behaviour = (_request, _reply, connection) =>
    connection.write([Uint8Array.of(0, 0, 0, 6, 0, 0, 0, 2, 0, 9)]);
  assert.match(await fixture.send(2), /UNREACHABLE|TIMED_OUT/);
  fixture.behaviour = respond;
  assert.equal(await fixture.send(3), '3');
});

testWithSeeds('rejects pending and new requests with CLOSED after close', async (fixture) => {
  await fixture.listen();
  fixture.behaviour = () => {};
  const waiting = fixture.send(1);
  await fixture.sleep(50);
  fixture.peers.close();
  assert.equal(await waiting, 'CLOSED');
  assert.equal(await fixture.send(2), 'CLOSED');
});
