// Reads and writes recorded Kafka responses. Each file is stored beside its test in a readable text format:
//
//   nothing; everything; only GROUP READ       all rounds
//   == Heartbeat 4                             the request
//   -- other rounds                            the most common response, for the rounds not named below
//   errorCode = "UNKNOWN_MEMBER_ID"            its fields
//   -- nothing                                 the rounds that got another response
//   as above, except                           optional: only the differences from the previous one follow
//   errorCode = "GROUP_AUTHORIZATION_FAILED"
//
// A request that was not sent in every round names its rounds instead of "other rounds".
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { differingFields, type Difference, type Fields } from './compare.ts';

/** Response fields, keyed by request, then by round (or principal), then by field path. */
export type RecordedResponses = Map<string, Map<string, Fields>>;

const ROUND_SEPARATOR = '; ';
const VALUE_SEPARATOR = ' = ';
const OTHER_ROUNDS = 'other rounds';
const AS_ABOVE = 'as above, except';
/** The value of a field that only the previous response has. */
const MISSING = 'missing';

export function readResponses(file: URL): RecordedResponses {
  const responses: RecordedResponses = new Map();
  const [allRounds = '', ...requests] = readFileSync(file, 'utf8').trimEnd().split('\n== ');
  for (const request of requests) {
    const [name = '', ...distinct] = request.split('\n-- ');
    const byRound = new Map<string, Fields>();
    let fields: Fields = new Map();
    for (const response of distinct) {
      const [heading = '', ...lines] = response.split('\n');
      fields = lines[0] === AS_ABOVE ? applyChanges(fields, lines.slice(1)) : applyChanges(new Map(), lines);
      const rounds = heading === OTHER_ROUNDS ? allRounds : heading;
      for (const round of rounds.split(ROUND_SEPARATOR)) byRound.set(round, fields);
    }
    responses.set(name, byRound);
  }
  return responses;
}

/**
 * Yields each difference from Kafka's responses, with its request and round.
 * @throws if no response from Kafka is recorded for a request
 */
export function* differences(
  recorded: RecordedResponses,
  ours: RecordedResponses,
): Generator<Difference & { readonly request: string; readonly round: string }> {
  for (const [request, byRound] of ours)
    for (const [round, response] of byRound) {
      const theirs = recorded.get(request)?.get(round);
      assert.ok(theirs !== undefined, `a Kafka response is recorded for "${request}" in "${round}"`);
      for (const difference of differingFields(theirs, response)) yield { ...difference, request, round };
    }
}

export function writeResponses(file: URL, responses: RecordedResponses): void {
  const allRounds = new Set(responses.values().flatMap((byRound) => byRound.keys()));
  const lines = [[...allRounds].join(ROUND_SEPARATOR)];
  for (const [request, byRound] of responses) {
    lines.push(`== ${request}`);
    const byResponse = Map.groupBy(byRound.keys(), (round) => JSON.stringify([...byRound.get(round)!]));
    const groups = [...byResponse.values()].sort((a, b) => b.length - a.length);
    let previous: Fields = new Map();
    for (const rounds of groups) {
      const fields = byRound.get(rounds[0]!)!;
      const isDefault = rounds === groups[0] && rounds.length > 1 && byRound.size === allRounds.size;
      lines.push(`-- ${isDefault ? OTHER_ROUNDS : rounds.join(ROUND_SEPARATOR)}`);
      const changes = [AS_ABOVE, ...listChanges(previous, fields)];
      lines.push(...(changes.length < fields.size ? changes : listChanges(new Map(), fields)));
      previous = fields;
    }
  }
  writeFileSync(file, `${lines.join('\n')}\n`);
  assert.deepEqual(readResponses(file), responses);
}

/** Returns one line for each field. A path starts with a dot if it has the previous one's parent. */
export function formatFields(fields: Fields): string {
  let parent = '';
  const lines = Array.from(fields, ([path, value]) => {
    const shown = parentOf(path) === parent ? path.slice(parent.length) : path;
    parent = parentOf(path);
    return `${shown}${VALUE_SEPARATOR}${value ?? MISSING}`;
  });
  return lines.join('\n');
}

export function parseFields(text: string): Fields {
  let parent = '';
  const lines = (text === '' ? [] : text.split('\n')).map((line) => {
    const whole = line.startsWith('.') ? parent + line : line;
    parent = parentOf(whole.slice(0, whole.indexOf(VALUE_SEPARATOR)));
    return whole;
  });
  return applyChanges(new Map(), lines);
}

const parentOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('.')));

function listChanges(previous: Fields, fields: Fields): string[] {
  return [...new Set([...fields.keys(), ...previous.keys()])]
    .filter((path) => fields.get(path) !== previous.get(path))
    .map((path) => `${path}${VALUE_SEPARATOR}${fields.get(path) ?? MISSING}`);
}

function applyChanges(previous: Fields, changes: readonly string[]): Fields {
  const fields = new Map(previous);
  for (const change of changes) {
    const path = change.slice(0, change.indexOf(VALUE_SEPARATOR));
    const value = change.slice(path.length + VALUE_SEPARATOR.length);
    if (value === MISSING) fields.delete(path);
    else fields.set(path, value);
  }
  return fields;
}
