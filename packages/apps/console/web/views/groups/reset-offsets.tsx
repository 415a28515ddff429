// The dialog that resets a group's offsets.
//
// Invariant: it commits exactly the offsets that its preview shows.
import { Alert, NativeSelect, Paper, SimpleGrid, Text, TextInput } from '@mantine/core';
import { useState } from 'react';
import type { Group, ResetStep } from '../../../src/api/groups/group-contract.ts';
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { ActionDialog } from '../../components/action.tsx';
import { type Column, DataTable } from '../../components/data-table.tsx';
import { Loaded } from '../../components/states.tsx';
import { path, request, useApi } from '../../data/api.ts';
import { formatCount } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    title: 'Reset offsets',
    topic: 'Topic',
    allTopics: 'All topics',
    moveTo: 'Move to',
    targets: {
      earliest: 'The oldest record',
      latest: 'The end',
      time: 'A time',
      offset: 'An offset',
      shift: 'Forwards or backwards',
    },
    values: { time: 'Local time', offset: 'Offset', shift: 'Records (negative moves back)' },
    hasMembers: "Stop the group's members first. The broker rejects a reset while they are running.",
    preview: 'Preview',
    summary: (replayed: string, skipped: string) =>
      `Records to read again: ${replayed}. Records to skip: ${skipped}.`,
    more: (count: string) => `${count} more partitions are not shown.`,
    partition: 'Partition',
    from: 'From',
    to: 'To',
    effect: 'Effect',
    replays: (count: string) => `Replays ${count}`,
    skips: (count: string) => `Skips ${count}`,
    done: 'Reset the offsets',
  },
  ko: {
    title: '오프셋 재설정',
    topic: '토픽',
    allTopics: '모든 토픽',
    moveTo: '이동할 위치',
    targets: {
      earliest: '가장 오래된 레코드',
      latest: '끝',
      time: '특정 시각',
      offset: '특정 오프셋',
      shift: '앞뒤로 이동',
    },
    values: { time: '현지 시각', offset: '오프셋', shift: '레코드 수 (음수는 뒤로)' },
    hasMembers: '먼저 그룹의 멤버를 중지하세요. 멤버가 실행 중이면 브로커가 재설정을 거부합니다.',
    preview: '미리 보기',
    summary: (replayed, skipped) => `레코드 ${replayed}개를 다시 읽고 ${skipped}개를 건너뜁니다.`,
    more: (count) => `파티션 ${count}개는 표시하지 않았습니다.`,
    partition: '파티션',
    from: '현재',
    to: '변경 후',
    effect: '효과',
    replays: (count) => `${count}개 다시 읽음`,
    skips: (count) => `${count}개 건너뜀`,
    done: '오프셋을 재설정했습니다',
  },
});

const MAX_PREVIEW_ROWS = 8;

type Target = keyof typeof t.targets;

/** The number of records that a step skips. It is negative if the step replays records. */
const distance = ({ from, to }: ResetStep): number => to - (from ?? to);

const COLUMNS: readonly Column<ResetStep>[] = [
  {
    title: t.partition,
    cell: ({ topic, partition }) => (
      <span className="name">
        {topic}-{partition}
      </span>
    ),
  },
  { title: t.from, numeric: true, secondary: true, cell: ({ from }) => formatCount(from) },
  { title: t.to, numeric: true, cell: ({ to }) => formatCount(to) },
  {
    title: t.effect,
    numeric: true,
    cell: (step) =>
      distance(step) === 0
        ? '–'
        : (distance(step) < 0 ? t.replays : t.skips)(formatCount(Math.abs(distance(step)))),
  },
];

export function ResetOffsets({ group, close }: { readonly group: Group; readonly close: () => void }) {
  const [topic, setTopic] = useState('');
  const [to, setTo] = useState<Target>('earliest');
  const [text, setText] = useState('');
  const needsValue = to !== 'earliest' && to !== 'latest';
  const value = !needsValue ? undefined : to === 'time' ? new Date(text).getTime() : Number(text || NaN);
  const isComplete = value === undefined || Number.isSafeInteger(value);
  const url = path`/groups/${group.name}/offsets`;
  const preview = useApi<ResetStep[]>(
    `${url}/preview`,
    { to, value, topic },
    { interval: false, enabled: isComplete },
  );
  const steps = isComplete && preview.isSuccess && !preview.isFetching ? preview.data : undefined;
  const position =
    value === undefined || !isComplete
      ? to
      : to === 'time'
        ? new Date(value).toISOString()
        : `${to}:${value}`;
  return (
    <ActionDialog
      title={t.title}
      submit={t.title}
      confirmName={group.name}
      cli={moldauCommand(
        'groups',
        'seek',
        operands(group.name),
        '--to',
        position,
        topic !== '' && ['--topic', topic],
      )}
      run={() =>
        request('PUT', url, {
          offsets: steps?.map((step) => ({ topic: step.topic, partition: step.partition, offset: step.to })),
        })
      }
      isValid={steps !== undefined && group.members === 0}
      done={t.done}
      close={close}
    >
      {group.members !== 0 && <Alert color="yellow">{t.hasMembers}</Alert>}
      <SimpleGrid cols={{ base: 1, sm: 2 }}>
        <NativeSelect
          label={t.topic}
          data={[{ value: '', label: t.allTopics }, ...group.topics.map(({ name }) => name)]}
          value={topic}
          onChange={(event) => setTopic(event.currentTarget.value)}
          data-autofocus
        />
        <NativeSelect
          label={t.moveTo}
          data={Object.entries(t.targets).map(([target, label]) => ({ value: target, label }))}
          value={to}
          onChange={(event) => {
            setTo(event.currentTarget.value as Target);
            setText('');
          }}
        />
      </SimpleGrid>
      {needsValue && (
        <TextInput
          label={t.values[to]}
          type={to === 'time' ? 'datetime-local' : 'number'}
          step={1}
          value={text}
          onChange={(event) => setText(event.currentTarget.value)}
        />
      )}
      {isComplete && (
        <Paper>
          <Loaded query={preview}>{(loaded) => <Preview steps={loaded} />}</Loaded>
        </Paper>
      )}
    </ActionDialog>
  );
}

function Preview({ steps }: { readonly steps: readonly ResetStep[] }) {
  const total = (sign: number): string =>
    formatCount(steps.reduce((sum, step) => sum + Math.max(0, sign * distance(step)), 0));
  const largest = steps.toSorted((a, b) => Math.abs(distance(b)) - Math.abs(distance(a)));
  return (
    <>
      <Text size="sm" fw={600} px="md" pt="sm" role="status">
        {t.summary(total(-1), total(1))}
      </Text>
      <DataTable
        label={t.preview}
        columns={COLUMNS}
        rows={steps.length > MAX_PREVIEW_ROWS ? largest.slice(0, MAX_PREVIEW_ROWS) : steps}
        rowKey={({ topic, partition }) => `${topic}-${partition}`}
      />
      {steps.length > MAX_PREVIEW_ROWS && (
        <Text size="xs" c="dimmed" px="md" pb="sm">
          {t.more(formatCount(steps.length - MAX_PREVIEW_ROWS))}
        </Text>
      )}
    </>
  );
}
