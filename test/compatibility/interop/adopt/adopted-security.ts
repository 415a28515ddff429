// Creates ACLs, SCRAM users and quotas in a real Kafka, and checks them in an adopted data directory. Only
// Kafka's own tools write and read them.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startMoldau } from '../../../harness/broker-under-test.ts';
import { pollUntil } from '../../../harness/wait.ts';
import type { ToolRunner } from '../java/tools.ts';

const ACLS = 'org.apache.kafka.tools.AclCommand';
const CONFIGS = 'org.apache.kafka.tools.ConfigCommand';
const TOPICS = 'org.apache.kafka.tools.TopicCommand';

/** Kafka stores ACLs only if it has an authorizer. */
export const AUTHORIZER_CONFIGS: readonly string[] = [
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users=User:ANONYMOUS',
];

const ALICE = '--alter --entity-type users --entity-name alice';
/**
 * This name must follow alice in a Java HashMap. When Kafka 4.4 replays the removal first, `ScramDelta` drops
 * the mechanism's empty map, and alice's credential is missing from the next snapshot.
 */
const DELETED_USER = 'peggy';
const DELETED = `--alter --entity-type users --entity-name ${DELETED_USER}`;
/** The last change sets this quota, so a listing that has it is complete. */
const LAST_QUOTA = 'connection_creation_rate=77';
const CHANGES = [
  [ACLS, '--add --allow-principal User:alice --operation Read --topic comp --resource-pattern-type prefixed'],
  [ACLS, '--add --deny-principal User:* --deny-host 192.0.2.1 --operation All --group billing'],
  [ACLS, '--add --allow-principal User:alice --operation Describe --topic *'],
  [ACLS, '--remove --force --allow-principal User:alice --operation Describe --topic *'],
  [CONFIGS, `${ALICE} --add-config SCRAM-SHA-512=[password=replaced]`],
  [CONFIGS, `${ALICE} --add-config SCRAM-SHA-512=[iterations=8192,password=secret]`],
  [CONFIGS, `${ALICE} --add-config SCRAM-SHA-256=[password=secret]`],
  [CONFIGS, `${DELETED} --add-config SCRAM-SHA-512=[password=secret]`],
  [CONFIGS, `${DELETED} --delete-config SCRAM-SHA-512`],
  [CONFIGS, `${ALICE} --add-config producer_byte_rate=1000000,request_percentage=150.5,consumer_byte_rate=5`],
  [CONFIGS, `${ALICE} --delete-config consumer_byte_rate`],
  [CONFIGS, `${ALICE} --entity-type clients --entity-default --add-config consumer_byte_rate=2000000`],
  [CONFIGS, `--alter --entity-type ips --entity-name 192.0.2.1 --add-config ${LAST_QUOTA}`],
] as const;

const LISTINGS = [
  [ACLS, '--list'],
  [CONFIGS, '--describe --entity-type users --entity-name alice'],
  [CONFIGS, '--describe --entity-type users --entity-type clients'],
  [CONFIGS, '--describe --entity-type ips'],
] as const;

/** Applies the changes to Kafka and returns what its tools list afterwards. */
export async function fillSecurity(tools: ToolRunner, bootstrap: string): Promise<string[]> {
  const connection = ['--bootstrap-server', bootstrap];
  // The tools read the current state before they change it, and the broker can lag behind the controller.
  for (const [tool, args] of CHANGES)
    await pollUntil(
      args,
      () => tools.run(tool, [...connection, ...args.split(' ')], ''),
      () => true,
    );
  return await pollUntil(
    'Kafka lists the last quota',
    () => listSecurity(tools, connection),
    (lines) => lines.some((line) => line.includes(LAST_QUOTA)),
  );
}

/** Returns the tools' output without its order, which is unspecified. */
async function listSecurity(tools: ToolRunner, connection: readonly string[]): Promise<string[]> {
  const lines: string[] = [];
  for (const [tool, args] of LISTINGS) {
    let resource = '';
    for (const line of (await tools.run(tool, [...connection, ...args.split(' ')], '')).split('\n')) {
      if (line.startsWith('Current ACLs')) resource = line;
      else if (line.trim() !== '')
        lines.push(
          resource +
            line
              .split(/, | are /)
              .sort()
              .join(', '),
        );
    }
  }
  return lines.sort();
}

/** Starts Moldau with --secure on the adopted directory `data`. Throws if it differs from Kafka. */
export async function checkSecurity(
  tools: ToolRunner,
  data: string,
  expected: readonly string[],
): Promise<void> {
  const moldau = await startMoldau(['--data', data, '--secure']);
  const admin = join(data, 'security', 'java.properties');
  const connection = (file: string) => ['--bootstrap-server', moldau.bootstrap, '--command-config', file];
  const listTopics = (user: string, password: string, mechanism: string): Promise<string> => {
    const file = join(data, 'security', 'user.properties');
    const properties = readFileSync(admin, 'utf8')
      .replace(/username=.*/, `username="${user}" password="${password}";`)
      .replace('SCRAM-SHA-512', mechanism);
    writeFileSync(file, properties);
    return tools.run(TOPICS, [...connection(file), '--list'], '');
  };
  try {
    assert.equal(expected.length, 6, `2 ACLs, 1 user and 3 quota entities: ${expected.join('\n')}`);
    assert.deepEqual(await listSecurity(tools, connection(admin)), expected);
    for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512']) {
      // The ACLs hide all other topics. Under ToolRunner, the tool prints "null" and a stack trace at exit.
      const [topics] = (await listTopics('alice', 'secret', mechanism)).split(/^null$/m);
      assert.equal(topics, 'compacted\n');
    }
    await assert.rejects(listTopics('alice', 'replaced', 'SCRAM-SHA-512'), /Authentication failed/);
    await assert.rejects(listTopics(DELETED_USER, 'secret', 'SCRAM-SHA-512'), /Authentication failed/);
  } finally {
    await moldau.stop();
  }
}
