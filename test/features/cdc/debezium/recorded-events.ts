// Records Debezium's events for fixed scenarios, and compares our source with those recordings.
//
// An event is a paragraph with one line for each of its parts. A part is omitted if the previous event has
// the same, so that the schemas are not repeated:
//
//   topic DATABASE.public.t0
//   keySchema {"schema":{...}
//   key ,"payload":{"k0":1}}
//
// Invariants: a recording has no value that depends on the time or on the position of the server's WAL.
import { Recording } from '../../../compatibility/oracle/recording.ts';
import type { CaseTable, Fixture } from '../fixture.ts';
import { compareEvents, type Event, isRead, sortEvents } from './compare-events.ts';
import { followDebezium, followSource, readEvents, runScenario } from './run-scenario.ts';
import { createScenarios, DATABASE, type Scenario } from './scenarios.ts';

const PAYLOAD = ',"payload":';

export const RECORDED_SCENARIOS = createScenarios(1, 15, 80);

export const RECORDING_CASES: CaseTable = Object.fromEntries(
  RECORDED_SCENARIOS.map((scenario) => [scenario.name, (f: Fixture) => record(f, scenario)]),
);

/** Runs our source, and returns the differences from the recorded events. */
export async function compareWithRecording(f: Fixture, scenario: Scenario): Promise<string[]> {
  const theirs = parseEvents(openRecording(scenario).answer(toInput(scenario)).replaceAll(DATABASE, f.name));
  await runScenario(f, scenario, [followSource]);
  return compareEvents(maskPositions(await readEvents(f, theirs)), theirs);
}

async function record(f: Fixture, scenario: Scenario): Promise<string> {
  const [events = []] = await runScenario(f, scenario, [followDebezium]);
  const text = formatEvents(maskPositions(events)).replaceAll(new RegExp(`\\b${f.name}\\b`, 'g'), DATABASE);
  openRecording(scenario).write([[toInput(scenario), text]]);
  return `${events.length} events`;
}

function openRecording(scenario: Scenario): Recording {
  return new Recording({
    file: new URL(`recordings/${scenario.id}.txt`, import.meta.url),
    peer: 'Debezium',
    pin: [new URL('pom.xml', import.meta.url), /<debezium\.version>(.+?)</],
    command: 'npm run suite -- cdc --record',
  });
}

const toInput = ({ name, config, setup, changes }: Scenario): string =>
  `${name} ${JSON.stringify([config, setup, changes])}`;

/**
 * Keeps only the number of digits of a time. Numbers the transaction IDs and the LSNs in the order of their
 * appearance, so that events which share one still do.
 */
function maskPositions(events: readonly Event[]): Event[] {
  const numbers = { txId: new Map<string, number>(), lsn: new Map<string, number>() };
  const number = (kind: keyof typeof numbers, value: string): number => {
    const known = numbers[kind];
    if (!known.has(value)) known.set(value, known.size + 1);
    return known.get(value)!;
  };
  return sortEvents(events).map((event) => {
    // These positions depend on where a slot has started.
    const isUnordered = isRead(event) || event.value.includes('"txId":null');
    // A message has the LSN at which its WAL record ends. The next change may or may not start there.
    const isMessage = event.topic.endsWith('.message');
    const mask = (text: string): string =>
      text
        .replaceAll(/(?<="ts_[mun]s":)\d+/g, (time) => '1'.padEnd(time.length, '0'))
        .replaceAll(/(?<="sequence":)"\[.*?\]"/g, 'null')
        .replaceAll(
          /"(txId|lsn)":(\d+)/g,
          (_, kind: 'txId' | 'lsn', value: string) =>
            `"${kind}":${isUnordered || (isMessage && kind === 'lsn') ? 0 : number(kind, value)}`,
        )
        .replaceAll(/"id":"(\d+):\d+"/g, (_, txId: string) => `"id":"${number('txId', txId)}:0"`)
        .replaceAll(/(?<="io\.debezium[\w.$]+)@[\da-f]+/g, '');
    return { ...event, key: mask(event.key), value: mask(event.value) };
  });
}

function formatEvents(events: readonly Event[]): string {
  const split = (text: string): string[] => {
    const at = Math.max(0, text.indexOf(PAYLOAD));
    return [text.slice(0, at), text.slice(at)];
  };
  let previous: Record<string, string | undefined> = {};
  const paragraphs = events.map((event) => {
    const [[keySchema, key], [valueSchema, value]] = [split(event.key), split(event.value)];
    const parts = { topic: event.topic, headers: event.headers, keySchema, valueSchema, key, value };
    // The value is always written, so that no paragraph is empty.
    const changed = Object.entries(parts).filter(
      ([name, text]) => name === 'value' || text !== previous[name],
    );
    previous = parts;
    return changed.map(([name, text]) => `${name} ${text}`.trimEnd()).join('\n');
  });
  return paragraphs.join('\n\n');
}

function parseEvents(text: string): Event[] {
  const parts = { topic: '', headers: '', keySchema: '', valueSchema: '', key: '', value: '' };
  return text.split('\n\n').map((paragraph) => {
    for (const line of paragraph.split('\n')) {
      const name = line.split(' ', 1)[0] as keyof typeof parts;
      parts[name] = line.slice(name.length + 1);
    }
    const { topic, headers, keySchema, key, valueSchema, value } = parts;
    return { topic, headers, key: keySchema + key, value: valueSchema + value };
  });
}
