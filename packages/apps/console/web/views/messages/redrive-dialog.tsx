// The dialog that sends selected dead letters back to the topic that they came from.
//
// Invariant: exactly the records that are shown with a check mark are redriven.
import { Checkbox, NativeSelect, Paper, Stack, Text } from '@mantine/core';
import { useState } from 'react';
import type { RecordPreview } from '../../../src/api/records/record-contract.ts';
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { ActionDialog } from '../../components/action.tsx';
import { path, request } from '../../data/api.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { recordId } from './selection.ts';

const t = defineMessages({
  en: {
    title: 'Redrive dead letters',
    redrive: 'Redrive',
    destination: 'Original topic',
    error: 'Error',
    anyError: 'Any error',
    noError: 'No error was recorded',
    option: (name: string, count: number) => `${name} (${count})`,
    all: 'Select all',
    position: (partition: number, offset: number) => `Partition ${partition}, offset ${offset}`,
    omitted: (count: number) => `${count} more are not shown. Use a filter to reach them.`,
    help: (count: number, topic: string) =>
      `This sends ${count === 1 ? '1 message' : `${count} messages`} back to the original partition in ${topic}, without the dead-letter headers.`,
    warning:
      'Every consumer group of that topic receives the messages again, but other sinks skip the dead letters of a sink. The dead letters stay here, so a second redrive sends duplicates.',
    redriven: (count: number) => (count === 1 ? '1 message was redriven' : `${count} messages were redriven`),
  },
  ko: {
    title: '데드 레터 재처리',
    redrive: '재처리',
    destination: '원래 토픽',
    error: '오류',
    anyError: '모든 오류',
    noError: '기록된 오류가 없습니다',
    option: (name, count) => `${name} (${count}개)`,
    all: '모두 선택',
    position: (partition, offset) => `파티션 ${partition}, 오프셋 ${offset}`,
    omitted: (count) => `나머지 ${count}개는 표시되지 않습니다. 필터로 찾으세요.`,
    help: (count, topic) =>
      `메시지 ${count}개를 데드 레터 헤더 없이 ${topic} 토픽의 원래 파티션으로 다시 보냅니다.`,
    warning:
      '해당 토픽의 모든 컨슈머 그룹이 메시지를 다시 받습니다. 다만 싱크의 데드 레터는 다른 싱크가 건너뜁니다. 데드 레터는 이곳에 남으므로 한 번 더 재처리하면 중복됩니다.',
    redriven: (count) => `메시지 ${count}개를 재처리했습니다`,
  },
});

/** The limit of the redrive endpoint. */
const MAX_REDRIVEN = 500;
const MAX_COMMANDS = 3;

interface RedriveProps {
  readonly topic: string;
  /** Each of them has an origin. */
  readonly deadLetters: readonly RecordPreview[];
  readonly close: () => void;
}

const errorOf = ({ origin }: RecordPreview): string => origin!.reason || t.noError;

const toOptions = (groups: ReadonlyMap<string, readonly unknown[]>) =>
  Array.from(groups, ([value, { length }]) => ({ value, label: t.option(value, length) }));

export function RedriveDialog({ topic, deadLetters, close }: RedriveProps) {
  // A live tail must not change the records while the user confirms them.
  const [byOrigin] = useState(() => Map.groupBy(deadLetters, ({ origin }) => origin!.topic));
  const [{ to, error }, narrow] = useState({ to: byOrigin.keys().next().value!, error: '' });
  const [excluded, setExcluded] = useState<ReadonlySet<RecordPreview>>(new Set());
  const byError = Map.groupBy(byOrigin.get(to)!, errorOf);
  const matching = byError.get(error) ?? byOrigin.get(to)!;
  const shown = matching
    .toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)
    .slice(0, MAX_REDRIVEN);
  const chosen = shown.filter((record) => !excluded.has(record));
  const select = (records: readonly RecordPreview[], isChecked: boolean): void =>
    setExcluded(excluded[isChecked ? 'difference' : 'union'](new Set(records)));
  const commands = chosen.slice(0, MAX_COMMANDS).map((record) => redriveCommand(topic, record));
  const records = chosen.map(({ partition, offset }) => ({ partition, offset }));
  return (
    <ActionDialog
      title={t.title}
      submit={t.redrive}
      cli={[...commands, ...(chosen.length > MAX_COMMANDS ? ['# …'] : [])].join('\n')}
      run={() => request('POST', path`/topics/${topic}/records/redrive`, { to, records })}
      done={t.redriven(records.length)}
      warning={t.warning}
      isValid={records.length > 0}
      close={close}
    >
      {byOrigin.size > 1 && (
        <NativeSelect
          label={t.destination}
          data={toOptions(byOrigin)}
          value={to}
          onChange={(event) => narrow({ to: event.currentTarget.value, error: '' })}
        />
      )}
      {byError.size > 1 && (
        <NativeSelect
          label={t.error}
          data={[{ value: '', label: t.anyError }, ...toOptions(byError)]}
          value={error}
          onChange={(event) => narrow({ to, error: event.currentTarget.value })}
        />
      )}
      <Paper p="sm" mah={260} style={{ overflowY: 'auto' }}>
        <Stack gap="xs">
          {shown.length > 1 && (
            <Checkbox
              label={t.all}
              checked={chosen.length === shown.length}
              indeterminate={chosen.length > 0 && chosen.length < shown.length}
              onChange={() => select(shown, chosen.length < shown.length)}
            />
          )}
          {shown.map((record) => (
            <Checkbox
              key={recordId(record)}
              className="name"
              label={[t.position(record.partition, record.offset), record.key?.text]
                .filter(Boolean)
                .join(' · ')}
              description={errorOf(record)}
              checked={!excluded.has(record)}
              onChange={(event) => select([record], event.currentTarget.checked)}
            />
          ))}
        </Stack>
      </Paper>
      <Text size="sm" className="name">
        {t.help(records.length, to)}{' '}
        {matching.length > shown.length && t.omitted(matching.length - shown.length)}
      </Text>
    </ActionDialog>
  );
}

function redriveCommand(topic: string, { origin, partition, offset }: RecordPreview): string {
  const { isComplete, topic: to } = origin!;
  const source = isComplete ? { topic, partition, offset } : origin!;
  const position = ['-P', source.partition, '--from', `offset:${source.offset}`];
  const consume = moldauCommand('consume', operands(source.topic), position, '-n', 1, '-o', 'json');
  return `${consume} | ${moldauCommand('produce', operands(to), '--format', 'json', isComplete && '--redrive')}`;
}
