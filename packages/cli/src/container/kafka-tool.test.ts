import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import test from 'node:test';
import { KAFKA_TOOLS, translateKafkaTool } from './kafka-tool.ts';

function translate(line: string): string {
  const [script, ...args] = line.split(' ');
  const result = translateKafkaTool(script!, args);
  return 'argv' in result ? result.argv.join(' ') : result.error;
}

test('translates the health checks and init commands of compose files', () => {
  for (const [line, expected] of Object.entries({
    'kafka-topics.sh --bootstrap-server localhost:9092 --list':
      'topics list --quiet --brokers localhost:9092',
    'kafka-topics --create --if-not-exists --topic a --partitions=3 --config x=1 --config y=2':
      'topics create --if-not-exists --partitions 3 --config x=1 --config y=2 a',
    'kafka-topics --describe': 'topics describe *',
    'kafka-broker-api-versions --bootstrap-server=PLAINTEXT://a:1': 'brokers describe --brokers a:1',
    'kafka-metadata-quorum.sh --bootstrap-server a:1 describe --status': 'brokers quorum --brokers a:1',
    'kafka-console-consumer.sh --topic a --from-beginning --max-messages 1':
      'consume --from start --count 1 a',
  }))
    assert.equal(translate(line), expected);
});

test('rejects what it cannot translate', () => {
  assert.match(translate('kafka-topics.sh --list --command-config a'), /not support --command-config/);
  assert.match(translate('kafka-topics.sh --list --delete'), /not support --delete/);
  assert.match(translate('kafka-topics.sh --alter'), /supports only --list, --create/);
  assert.match(translate('kafka-topics.sh --create --topic'), /--topic needs a value/);
  assert.match(translate('constructor'), /is not supported/);
});

test('the Dockerfile links every supported script', () => {
  const dockerfile = readFileSync(new URL('../../../../deploy/docker/Dockerfile', import.meta.url), 'utf8');
  const linked = /for tool in ([^;]+);/.exec(dockerfile)![1]!.split(/[\s\\]+/);
  assert.deepEqual(
    linked.map((name) => `kafka-${name}`),
    KAFKA_TOOLS,
  );
});
