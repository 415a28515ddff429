// The state of the Messages view in its URL, and the API requests and CLI commands that it stands for.
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { path, withQuery } from '../../data/api.ts';
import { useUrlState } from '../../data/url-state.ts';

const DEFAULTS = {
  from: 'latest',
  partitions: '',
  key: '',
  /** One condition per line. */
  filter: '',
  limit: '50',
  format: 'auto',
  schema: '',
  messageType: '',
  isolation: 'read_committed',
  /** `on`, `paused` or empty. */
  live: '',
  /** The open record, as PARTITION-OFFSET. */
  record: '',
};

export type Selection = typeof DEFAULTS;
export type UpdateSelection = (changes: Partial<Selection>) => void;

export const useSelection = (): [Selection, UpdateSelection] => useUrlState(DEFAULTS);

export const recordId = ({
  partition,
  offset,
}: {
  readonly partition: number;
  readonly offset: number;
}): string => `${partition}-${offset}`;

export const conditionsOf = ({ filter }: Selection): string[] =>
  filter.split('\n').filter((line) => line !== '');

/** Returns a condition as it is, and turns any other text into a search of the key and the value. */
export function toCondition(text: string): string {
  return /^(?:(?:key|value|text|partition|offset|timestamp|dlq\.error)(?:[=~<>]|![=~])|(?:header|json)\.)/.test(
    text,
  )
    ? text
    : `text~${text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&')}`;
}

export const decodeParameters = ({ format, schema, messageType, isolation }: Selection) => ({
  format,
  schema,
  messageType,
  isolation,
});

/** Returns the URL of a streaming endpoint, relative to the API. */
export function streamUrl(
  topic: string,
  endpoint: 'search' | 'follow' | 'export',
  selection: Selection,
  parameters: Readonly<Record<string, string | undefined>>,
): string {
  const { key, partitions } = selection;
  const url = withQuery(path`/topics/${topic}/records/${endpoint}`, {
    ...decodeParameters(selection),
    key,
    partitions,
    ...parameters,
  });
  return [url, ...conditionsOf(selection).map((condition) => `filter=${encodeURIComponent(condition)}`)].join(
    '&',
  );
}

export function consumeCommand(topic: string, selection: Selection): string {
  const { from, key, partitions, limit, live, isolation } = selection;
  const conditions = [...(key === '' ? [] : [`key=${key}`]), ...conditionsOf(selection)];
  const newest = conditions.length === 0 ? ['--last', limit] : ['--from', 'earliest'];
  return moldauCommand(
    'consume',
    operands(topic),
    live === '' && [from === 'latest' ? newest : ['--from', from, '--count', limit], '--exit'],
    live !== '' && ['--from', 'latest'],
    partitions !== '' && partitions !== 'key' && ['--partition', partitions],
    conditions.map((condition) => ['--filter', condition]),
    isolation !== DEFAULTS.isolation && ['--isolation', isolation],
    ['-o', 'json'],
  );
}
