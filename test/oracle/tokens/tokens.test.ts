// Compares the responses to delegation token requests from each principal with those recorded from Kafka.
import assert from 'node:assert/strict';
import test from 'node:test';
import { simulate } from '@moldau/broker/testing/simulated-cluster.ts';
import { lockedSettings } from '../doors.ts';
import { differences, readAnswers } from '../kept-answers.ts';
import { peopleAt } from './people.ts';
import { tell } from './story.ts';

/** Moldau rejects a token whose owner is not a user, because such a principal could never authenticate. */
const INTENDED = 'create of a group';

/** Unlike in Kafka, the super user `cy` can expire any token. The values are Moldau's error codes. */
const ADMINISTRATOR_EXPIRES = new Map([
  ['cy: expire shared in 3600000', '"NONE"'],
  ['cy: expire of bo in -1', '"NONE"'],
  ['bo: expire of bo in -7', '"DELEGATION_TOKEN_NOT_FOUND"'],
]);

test('delegation token responses match Kafka\'s for owners, renewers and unrelated users', () =>
  simulate({ settings: lockedSettings('broker:9093', 'broker:9092') }, async (cluster) => {
    const server = peopleAt({
      open: (isLocked) => cluster.connect(isLocked ? 0 : 1),
      now: () => cluster.now(),
      settle: () => Promise.resolve(),
    });
    const ours = await tell(server);
    ours.delete(INTENDED);
    const kafkas = readAnswers(new URL('kafka-answers.txt', import.meta.url));
    const different = [...differences(kafkas, ours)]
      .filter(
        ({ path, request, round }) =>
          path === 'errorCode' || !ADMINISTRATOR_EXPIRES.has(`${round}: ${request}`),
      )
      .map(({ request, round, moldau }) => [`${round}: ${request}`, moldau]);
    assert.deepEqual(different, [...ADMINISTRATOR_EXPIRES]);
  }));
