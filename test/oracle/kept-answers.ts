// Reads and writes recorded Kafka responses. Each file is stored beside its test in a readable text format:
//
//   == Heartbeat 4                        the request
//   -- only GROUP READ; everything        the rounds that got this response
//   errorCode = "UNKNOWN_MEMBER_ID"       the response's fields
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { differingFields, type Difference } from './compare.ts';

/** Response fields, keyed by request, then by round (or principal), then by field path. */
export type Answers = Map<string, Map<string, ReadonlyMap<string, string>>>;

const BETWEEN_ROUNDS = '; ';
const IS = ' = ';

export function readAnswers(file: URL): Answers {
  const answers: Answers = new Map();
  for (const request of readFileSync(file, 'utf8').split(/^== /m).slice(1)) {
    const [name = '', ...distinct] = request.replace(/\n$/, '').split(/\n-- /);
    const byRound = new Map<string, ReadonlyMap<string, string>>();
    for (const answer of distinct) {
      const [rounds = '', ...lines] = answer.split('\n');
      const fields = new Map(
        lines.map((line) => {
          const end = line.indexOf(IS);
          return [line.slice(0, end), line.slice(end + IS.length)] as const;
        }),
      );
      for (const round of rounds.split(BETWEEN_ROUNDS)) byRound.set(round, fields);
    }
    answers.set(name, byRound);
  }
  return answers;
}

/**
 * Yields each difference from Kafka's responses, with its request and round.
 * @throws if no response from Kafka is recorded for a request
 */
export function* differences(
  kafkas: Answers,
  ours: Answers,
): Generator<Difference & { readonly request: string; readonly round: string }> {
  for (const [request, byRound] of ours)
    for (const [round, answer] of byRound) {
      const theirs = kafkas.get(request)?.get(round);
      assert.ok(theirs !== undefined, `a Kafka response is recorded for "${request}" in "${round}"`);
      for (const difference of differingFields(theirs, answer)) yield { ...difference, request, round };
    }
}

export function writeAnswers(file: URL, answers: Answers): void {
  const lines: string[] = [];
  for (const [request, byRound] of answers) {
    lines.push(`== ${request}`);
    const distinct = new Map<string, string[]>();
    for (const [round, fields] of byRound) {
      const text = [...fields].map(([path, value]) => `${path}${IS}${value}`).join('\n');
      const rounds = distinct.get(text);
      if (rounds === undefined) distinct.set(text, [round]);
      else rounds.push(round);
    }
    for (const [text, rounds] of distinct) lines.push(`-- ${rounds.join(BETWEEN_ROUNDS)}`, text);
  }
  writeFileSync(file, `${lines.join('\n')}\n`);
}
