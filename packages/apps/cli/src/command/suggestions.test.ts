import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Command } from 'commander';
import { COMMANDS } from '../commands.ts';
import { moveCommandFirst, createFullProgram } from './program.ts';
import { suggestCommandLine } from './suggestions.ts';

const ACCEPTED = [
  // rpk, docker
  'topic ls',
  'topic create x -p 3 -r 1',
  'topics rm x',
  'group describe g',
  'consume x -p 0',
  'produce x -p 0',
  // Options before the command
  '-b host:9092 topics list',
  'topics --bootstrap-server host:9092 list',
  '--brokers=host:9092 --tls --profile topics topics describe x',
  // Kafka's scripts
  'topics list --bootstrap-server host:9092',
  'topics create x --partitions 3 --replication-factor 1',
  'produce x --broker-list host:9092',
];

/** Maps a typed command line to the expected suggestion. */
const SUGGESTIONS: Readonly<Record<string, string>> = {
  // kafka-topics.sh
  'topics --bootstrap-server h:1 --list': 'topics list --bootstrap-server h:1',
  'topics --create --topic x --partitions 3': 'topics create x --partitions 3',
  'topics --create --topic=x': 'topics create x',
  'topics --describe --topic x': 'topics describe x',
  'topics --describe': 'topics list',
  'topics --delete --topic x': 'topics delete x',
  'topics --alter --topic x --partitions 6': 'topics add-partitions x -n 6',
  // kafka-console-consumer.sh, kafka-console-producer.sh
  'consume --topic x --from-beginning --max-messages 5': 'consume x --from earliest -n 5',
  'consume x --property print.key=true': 'consume x -f "%k %s\\n"',
  'consume x --consumer-property group.id=g --timeout-ms 5000': 'consume x -g g --exit',
  'consume x --consumer.config client.properties': 'consume x --profile NAME',
  'produce --topic x --property parse.key=true --property key.separator=:': 'produce x -K :',
  // kafka-consumer-groups.sh, kafka-configs.sh
  'groups --list': 'groups list',
  'consumer-groups list': 'groups list',
  'groups --describe --group g': 'groups lag g',
  'groups --describe --all-groups': 'groups lag',
  'groups --delete --group g': 'groups delete g',
  'groups --reset-offsets --group g --topic x --to-earliest --execute':
    'groups seek g --topic x --to earliest',
  'groups reset-offsets g --shift-by -5': 'groups seek g --to shift:-5',
  'configs --describe --entity-type topics --entity-name x': 'configs get topic x',
  'configs --alter --entity-type topics --entity-name x --add-config retention.ms=1':
    'configs set topic x retention.ms=1',
  // rpk
  'topic consume x --offset start --num 5': 'consume x --from earliest -n 5',
  'topic alter-config x --set retention.ms=1': 'topics alter x -c retention.ms=1',
  'cluster info': 'brokers list',
  'cluster health': 'doctor',
  'security user create alice': 'users set alice',
  'profile create prod -b h:1': 'profile add prod -b h:1',
  'topics list -p prod': 'topics list --profile prod',
  // kcat
  '-L -b h:1': 'topics list -b h:1',
  '-b h:1 -C -t x -o beginning -e': 'consume -b h:1 x --from earliest -e',
  '-P -b h:1 -t x -K :': 'produce -b h:1 x -K :',
  '-b h:1 -G g x': 'consume -b h:1 -g g x',
  'consume x -o -10 -c 5 -J': 'consume x --last 10 -n 5 -o json',
  // docker, kubectl
  'topics apply -f topics.yaml': 'apply -f topics.yaml',
  'connect run shop.yaml': 'apply -f shop.yaml',
  'get topics': 'topics list',
  'describe topic x': 'topics describe x',
  'create topic x': 'topics create x',
  'delete topic x --force': 'topics delete x --yes',
  'topics inspect x': 'topics describe x',
  'logs -f x --tail 10': 'consume x --last 10',
  'logs x --since 10m': 'consume x --from -10m',
  'consume x -f': 'consume x',
  run: 'serve',
};

/** Parses without running anything. @throws CommanderError */
async function parse(argv: readonly string[]): Promise<void> {
  const program = await createFullProgram(COMMANDS);
  const quiet = (command: Command): void => {
    command.configureOutput({ writeErr: () => {} });
    if (command.commands.length === 0) command.action(() => {});
    for (const each of command.commands) quiet(each);
  };
  quiet(program);
  await program.parseAsync(await moveCommandFirst(COMMANDS, argv), { from: 'user' });
}

const splitWords = (line: string): string[] =>
  Array.from(line.matchAll(/"[^"]*"|\S+/g), ([word]) => word.replaceAll('"', ''));

test('accepts command lines in the style of other tools', async () => {
  for (const line of ACCEPTED) await assert.doesNotReject(parse(splitWords(line)), line);
});

test("rejects other tools' spellings and suggests a valid equivalent", async () => {
  for (const [typed, suggestion] of Object.entries(SUGGESTIONS)) {
    await assert.rejects(parse(splitWords(typed)), typed);
    assert.equal(suggestCommandLine(splitWords(typed)), `moldau ${suggestion}`, typed);
    await assert.doesNotReject(parse(splitWords(suggestion)), suggestion);
  }
});

test('suggests nothing for an ordinary mistake', () => {
  for (const line of ['topics list --colour', 'topics create', 'consume x --from', 'nothing like it'])
    assert.equal(suggestCommandLine(splitWords(line)), undefined, line);
});
