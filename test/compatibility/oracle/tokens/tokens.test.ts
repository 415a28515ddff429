// Compares the responses to delegation token requests from each principal with those recorded from Kafka.
import assert from 'node:assert/strict';
import test from 'node:test';
import { simulate } from '@moldau/broker/test-support';
import { differences, readResponses } from '../recorded-responses.ts';
import { securedConfigs } from '../secured-server.ts';
import { connectPrincipals, runScenario } from './scenario.ts';

/** Moldau rejects a token whose owner is not a user, because such a principal could never authenticate. */
const INTENDED = 'create of a group';

/** Unlike in Kafka, the super user `cy` can expire any token. The values are Moldau's error codes. */
const ADMINISTRATOR_EXPIRES = new Map([
  ['cy: expire shared in 3600000', '"NONE"'],
  ['cy: expire of bo in -1', '"NONE"'],
  ['bo: expire of bo in -7', '"DELEGATION_TOKEN_NOT_FOUND"'],
]);

test("delegation token responses match Kafka's for owners, renewers and unrelated users", () =>
  simulate({ config: securedConfigs('broker:9093', 'broker:9092') }, async (cluster) => {
    const server = connectPrincipals({
      open: (useSasl) => cluster.connect(useSasl ? 0 : 1),
      now: () => cluster.now(),
      awaitPropagation: () => Promise.resolve(),
    });
    const ours = await runScenario(server);
    ours.delete(INTENDED);
    const recorded = readResponses(new URL('kafka-responses.txt', import.meta.url));
    const different = [...differences(recorded, ours)]
      .filter(
        ({ path, request, round }) =>
          path === 'errorCode' || !ADMINISTRATOR_EXPIRES.has(`${round}: ${request}`),
      )
      .map(({ request, round, moldau }) => [`${round}: ${request}`, moldau]);
    assert.deepEqual(different, [...ADMINISTRATOR_EXPIRES]);
  }));
