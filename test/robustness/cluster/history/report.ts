// The line protocol in which the load programs (load/) report events to the history checker.
//
//   A time partition offset record        produce acknowledged
//   F time record reason                  produce failed; the record may or may not be stored
//   T time writer first last              the transaction with these record numbers was committed
//   X time writer first last              ... was aborted
//   U time writer first last reason       ... failed with an unknown outcome
//   R time reader partition offset record record read (readers use read_committed)
//   C time reader partition offset        offset commit acknowledged
//   E time client reason                  a call failed with an error that the client should not have seen
//
// `partition` is topic-partition. `record` is writer/number and is also the record key. In an A line, the
// offset is `-` if the producer only inferred success from a later response (librdkafka).
//
// A writer whose name starts with `tx-` is transactional, and the transaction's outcome decides whether its
// records must exist. A writer numbers its records in send order. Times are Date.now(); all clients run on
// one machine.

export interface RecordName {
  readonly writer: string;
  readonly number: number;
}

export type Report =
  | {
      readonly kind: 'stored';
      readonly time: number;
      readonly topicPartition: string;
      readonly offset: number | undefined;
      readonly record: RecordName;
    }
  | { readonly kind: 'not sent'; readonly time: number; readonly record: RecordName; readonly reason: string }
  | {
      readonly kind: 'committed' | 'aborted' | 'ended unknown';
      readonly time: number;
      readonly writer: string;
      readonly first: number;
      readonly last: number;
      readonly reason: string;
    }
  | {
      readonly kind: 'read';
      readonly time: number;
      readonly reader: string;
      readonly topicPartition: string;
      readonly offset: number;
      readonly record: RecordName;
    }
  | {
      readonly kind: 'offset committed';
      readonly time: number;
      readonly reader: string;
      readonly topicPartition: string;
      readonly offset: number;
    }
  | { readonly kind: 'error'; readonly time: number; readonly client: string; readonly reason: string };

const TRANSACTION_OUTCOMES = { T: 'committed', X: 'aborted', U: 'ended unknown' } as const;

/** @throws Error if the line is not a valid report, which indicates a bug in the load program */
export function parseReport(line: string): Report {
  const [letter = '', at = '', one = '', two = '', three = '', four = ''] = line.split(' ', 6);
  const time = Number(at);
  const rest = (words: number): string => line.split(' ').slice(words).join(' ');
  switch (letter) {
    case 'A':
      return {
        kind: 'stored',
        time,
        topicPartition: one,
        offset: two === '-' ? undefined : parseCount(two, line),
        record: parseRecordName(three, line),
      };
    case 'F':
      return { kind: 'not sent', time, record: parseRecordName(one, line), reason: rest(3) };
    case 'T':
    case 'X':
    case 'U': {
      const [first, last] = [parseCount(two, line), parseCount(three, line)];
      return { kind: TRANSACTION_OUTCOMES[letter], time, writer: one, first, last, reason: rest(5) };
    }
    case 'R': {
      const [offset, record] = [parseCount(three, line), parseRecordName(four, line)];
      return { kind: 'read', time, reader: one, topicPartition: two, offset, record };
    }
    case 'C':
      return {
        kind: 'offset committed',
        time,
        reader: one,
        topicPartition: two,
        offset: parseCount(three, line),
      };
    case 'E':
      return { kind: 'error', time, client: one, reason: rest(3) };
    default:
      throw new Error(`not a report: ${line.slice(0, 200)}`);
  }
}

function parseRecordName(text: string, line: string): RecordName {
  const slash = text.lastIndexOf('/');
  if (slash < 1) throw new Error(`invalid record name in: ${line.slice(0, 200)}`);
  return { writer: text.slice(0, slash), number: parseCount(text.slice(slash + 1), line) };
}

function parseCount(text: string, line: string): number {
  const value = Number(text);
  if (text === '' || !Number.isSafeInteger(value) || value < 0)
    throw new Error(`"${text}" is not a non-negative integer in: ${line.slice(0, 200)}`);
  return value;
}
