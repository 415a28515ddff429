import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  type AlterUserScramCredentialsResponse,
  newAlterUserScramCredentialsRequest,
} from '@moldau/protocol/messages/alter-user-scram-credentials';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';
import type { RequestContext } from '../context.ts';
import { alterUserScramCredentials } from './scram-credentials.ts';

const USERS = 500;
const config = [
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS',
];

test('a change of many users and its audit read each name a constant number of times', (t) =>
  simulate({ config }, async (cluster) => {
    const broker = cluster.running.brokers[0]!.context;
    const record = t.mock.method(broker.audit, 'record');
    let reads = 0;
    const upsertions = Array.from({ length: USERS }, (_, index) => ({
      get name() {
        reads++;
        return `user-${index}`;
      },
      mechanism: 1,
      iterations: 4096,
      salt: Buffer.alloc(16, 1),
      saltedPassword: Buffer.alloc(32, 1),
    }));
    const context = { principal: 'ANONYMOUS', clientHost: '/127.0.0.1', connection: {} } as RequestContext;
    const request = newAlterUserScramCredentialsRequest({ upsertions });
    const response = await alterUserScramCredentials.handle(broker, context, request);
    const { results } = response as AlterUserScramCredentialsResponse;
    assert.equal(results.filter(({ errorCode }) => errorCode === ErrorCode.NONE).length, USERS);
    assert.equal(record.mock.calls[0]?.arguments[2]?.length, USERS);
    assert(reads <= 10 * USERS, `${reads} reads`);
  }));
