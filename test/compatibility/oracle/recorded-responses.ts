// Reads and writes recorded Kafka responses. Each file is stored beside its test in a readable text format:
//
//   == Heartbeat 4                        the request
//   -- only GROUP READ; everything        the rounds that got this response
//   errorCode = "UNKNOWN_MEMBER_ID"       the response's fields
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { differingFields, type Difference } from './compare.ts';

/** Response fields, keyed by request, then by round (or principal), then by field path. */
export type RecordedResponses = Map<string, Map<string, ReadonlyMap<string, string>>>;

const ROUND_SEPARATOR = '; ';
const VALUE_SEPARATOR = ' = ';

export function readResponses(file: URL): RecordedResponses {
  const responses: RecordedResponses = new Map();
  for (const request of readFileSync(file, 'utf8').split(/^== /m).slice(1)) {
    const [name = '', ...distinct] = request.replace(/\n$/, '').split(/\n-- /);
    const byRound = new Map<string, ReadonlyMap<string, string>>();
    for (const response of distinct) {
      const [rounds = '', ...lines] = response.split('\n');
      const fields = new Map(
        lines.map((line) => {
          const end = line.indexOf(VALUE_SEPARATOR);
          return [line.slice(0, end), line.slice(end + VALUE_SEPARATOR.length)] as const;
        }),
      );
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
  const lines: string[] = [];
  for (const [request, byRound] of responses) {
    lines.push(`== ${request}`);
    const distinct = new Map<string, string[]>();
    for (const [round, fields] of byRound) {
      const text = [...fields].map(([path, value]) => `${path}${VALUE_SEPARATOR}${value}`).join('\n');
      const rounds = distinct.get(text);
      if (rounds === undefined) distinct.set(text, [round]);
      else rounds.push(round);
    }
    for (const [text, rounds] of distinct) lines.push(`-- ${rounds.join(ROUND_SEPARATOR)}`, text);
  }
  writeFileSync(file, `${lines.join('\n')}\n`);
}
