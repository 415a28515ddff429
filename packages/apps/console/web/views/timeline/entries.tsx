// The records of a timeline, each with what it means and with the progress of its groups.
import { Anchor, Badge, Group, Text, ThemeIcon } from '@mantine/core';
import { CalendarClock, Database, Eraser, ListChecks, MailWarning, RotateCw, Users, Zap } from 'lucide-react';
import { Fragment } from 'react';
import { Link } from 'wouter';
import type { Payload } from '../../../src/api/records/record-contract.ts';
import type {
  GroupProgress,
  RowChange,
  ScheduleStatus,
  TimelineEntry,
} from '../../../src/api/timeline/timeline-contract.ts';
import { GroupLink, TopicLink } from '../../components/links.tsx';
import { path } from '../../data/api.ts';
import { formatDuration, formatTime } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import { formatTimestamp } from '../messages/record-table.tsx';
import { recordId } from '../messages/selection.ts';
import './entries.css';

const t = defineMessages({
  en: {
    kinds: {
      event: 'Event',
      tombstone: 'Tombstone',
      change: 'Change',
      schedule: 'Scheduled',
      job: 'Job queued',
      retry: 'Retry queued',
      'dead-letter': 'Dead letter',
    },
    operations: {
      insert: 'Row inserted',
      update: 'Row updated',
      delete: 'Row deleted',
      snapshot: 'Row in snapshot',
    },
    attemptFailed: (attempt: number) => `Attempt ${attempt} failed`,
    schedules: {
      pending: 'Pending',
      delivered: 'Delivered',
      canceled: 'Canceled',
      replaced: 'Replaced',
      failed: 'Undeliverable',
      removed: 'Delivered or canceled',
      unknown: 'Unknown',
    },
    due: (time: string) => `Due ${time}`,
    requeued: 'Requeued',
    retryDue: (time: string) => `Retry due ${time}`,
    groups: { passed: 'passed', failed: 'failed', waiting: 'waiting', unknown: 'unknown' },
    conditions: { stopped: 'no members', stalled: 'stalled', uncommitted: 'never committed' },
    matches: {
      key: 'Key',
      value: 'In the value',
      'job-id': 'Job ID',
      'schedule-id': 'Schedule ID',
      origin: 'From an earlier record',
    },
    position: (partition: number, offset: number) => `Partition ${partition}, offset ${offset}`,
    moreColumns: (count: number) => `More columns: ${count}`,
  },
  ko: {
    kinds: {
      event: '이벤트',
      tombstone: '툼스톤',
      change: '변경',
      schedule: '예약',
      job: '작업 등록',
      retry: '재시도 등록',
      'dead-letter': '데드 레터',
    },
    operations: { insert: '행 추가', update: '행 수정', delete: '행 삭제', snapshot: '스냅샷 행' },
    attemptFailed: (attempt) => `${attempt}번째 시도 실패`,
    schedules: {
      pending: '대기 중',
      delivered: '전달됨',
      canceled: '취소됨',
      replaced: '교체됨',
      failed: '전달 실패',
      removed: '전달 또는 취소됨',
      unknown: '알 수 없음',
    },
    due: (time) => `예정 시각: ${time}`,
    requeued: '다시 등록됨',
    retryDue: (time) => `재시도 예정: ${time}`,
    groups: { passed: '통과', failed: '실패', waiting: '대기 중', unknown: '알 수 없음' },
    conditions: { stopped: '멤버 없음', stalled: '정체됨', uncommitted: '커밋 없음' },
    matches: {
      key: '키',
      value: '값',
      'job-id': '작업 ID',
      'schedule-id': '예약 ID',
      origin: '이전 레코드에서 파생',
    },
    position: (partition, offset) => `파티션 ${partition}, 오프셋 ${offset}`,
    moreColumns: (count) => `그 외 컬럼 ${count}개`,
  },
});

const KINDS = {
  event: [Zap, 'river'],
  tombstone: [Eraser, 'gray'],
  change: [Database, 'green'],
  schedule: [CalendarClock, 'violet'],
  job: [ListChecks, 'river'],
  retry: [RotateCw, 'yellow'],
  'dead-letter': [MailWarning, 'red'],
} as const;

const STATE_COLORS: Readonly<Record<string, string>> = {
  passed: 'green',
  delivered: 'green',
  completed: 'green',
  running: 'river',
  waiting: 'yellow',
  pending: 'yellow',
  delayed: 'yellow',
  failed: 'red',
  dead: 'red',
};

export function Entries({ entries }: { readonly entries: readonly TimelineEntry[] }) {
  return (
    <ol className="timeline">
      {entries.map((entry, index) => (
        <Entry key={recordUrl(entry)} entry={entry} previous={entries[index - 1]} />
      ))}
    </ol>
  );
}

export const colorOf = (state: string): string => STATE_COLORS[state] ?? 'gray';

export const recordUrl = (entry: TimelineEntry): string =>
  `${path`/topics/${entry.topic}`}?record=${recordId(entry)}`;

function titleOf({ kind, change, retry, schedule }: TimelineEntry): string {
  if (change !== undefined) return t.operations[change.operation];
  return retry && schedule && retry.attempts > 0 ? t.attemptFailed(retry.attempts) : t.kinds[kind];
}

const textOf = (payload: Payload | null): string =>
  payload === null
    ? ''
    : `${payload.format === 'hex' ? '0x' : ''}${payload.text}${payload.isTruncated ? '…' : ''}`;

function Entry({ entry, previous }: { readonly entry: TimelineEntry; readonly previous?: TimelineEntry }) {
  const { kind, timestamp, match, change, schedule, retry, groups } = entry;
  const [Icon, color] = KINDS[kind];
  const [date, time] = formatTimestamp(timestamp).split(' ');
  const isSameDay = previous !== undefined && formatTimestamp(previous.timestamp).startsWith(date!);
  // A retry repeats the value and the error of its schedule.
  const isRepeated = retry !== undefined && textOf(previous?.value ?? null) === textOf(entry.value);
  const hasNewError = !isRepeated || schedule !== undefined || previous?.retry?.error !== retry.error;
  const matched = { key: textOf(entry.key), value: match.field, 'job-id': entry.job?.id }[match.by as string];
  return (
    <li>
      <div className="timeline-time">
        <div>{time}</div>
        <Text size="xs" c="dimmed">
          {isSameDay ? `+${formatDuration(timestamp - previous.timestamp)}` : date}
        </Text>
      </div>
      <div className="timeline-marker">
        <ThemeIcon variant="light" color={color} radius="xl" size={28}>
          <Icon size={15} />
        </ThemeIcon>
      </div>
      <div className="timeline-content name">
        <Group gap="2px 8px">
          <Text size="sm" fw={650}>
            {titleOf(entry)}
          </Text>
          <TopicLink name={schedule?.target ?? entry.topic} />
          <Text size="xs" c="dimmed" flex="1 1 auto">
            {t.matches[match.by]}
            {matched && `: ${matched}`}
          </Text>
          <Anchor component={Link} href={recordUrl(entry)} size="xs">
            {t.position(entry.partition, entry.offset)}
          </Anchor>
        </Group>
        {hasNewError && <ErrorText text={errorOf(entry)} />}
        {change && <Columns change={change} />}
        {!change && !isRepeated && entry.value && (
          <code className="timeline-value">{textOf(entry.value)}</code>
        )}
        {schedule && <ScheduleState schedule={schedule} isRetry={retry !== undefined} />}
        {groups.length > 0 && (
          <Group gap="4px 16px" fz="xs">
            {groups.map((group) => (
              <GroupState key={group.name} group={group} />
            ))}
          </Group>
        )}
      </div>
    </li>
  );
}

export const errorOf = ({ schedule, retry, origin }: TimelineEntry): string | undefined =>
  schedule?.error ?? retry?.error ?? [origin?.consumer, origin?.reason].filter(Boolean).join(': ');

export const ErrorText = ({ text }: { readonly text: string | undefined }) =>
  text ? (
    <Text size="sm" c="red" w="100%" className="name">
      {text}
    </Text>
  ) : null;

function Columns({ change: { columns, omittedColumns } }: { readonly change: RowChange }) {
  if (columns.length === 0) return null;
  return (
    <>
      <dl className="timeline-value">
        {columns.map(({ name, before, after }, index) => (
          <Fragment key={index}>
            <dt>{name}</dt>
            <dd>
              {before !== undefined && (
                <>
                  <del>{before}</del> →{' '}
                </>
              )}
              {after}
            </dd>
          </Fragment>
        ))}
      </dl>
      {omittedColumns > 0 && (
        <Text size="xs" c="dimmed">
          {t.moreColumns(omittedColumns)}
        </Text>
      )}
    </>
  );
}

export function ScheduleState({
  schedule,
  isRetry,
}: {
  readonly schedule: ScheduleStatus;
  readonly isRetry: boolean;
}) {
  const { state, dueMs, endedMs } = schedule;
  return (
    <Group gap="2px 8px" fz="xs">
      {(isRetry ? t.retryDue : t.due)(formatTime(dueMs))}
      {isRetry && state === 'delivered' ? (
        <Badge color="gray">{t.requeued}</Badge>
      ) : (
        <Badge color={colorOf(state)}>{t.schedules[state]}</Badge>
      )}
      {endedMs !== undefined && formatTime(endedMs) !== formatTime(dueMs) && formatTime(endedMs)}
    </Group>
  );
}

export function GroupState({ group: { name, state, condition } }: { readonly group: GroupProgress }) {
  const isOpen = state === 'waiting' || state === 'unknown';
  return (
    <Group gap={6}>
      <Users size={14} color="var(--mantine-color-dimmed)" />
      <GroupLink name={name} />
      <Badge color={colorOf(state)}>
        {t.groups[state]}
        {isOpen && condition && ` · ${t.conditions[condition]}`}
      </Badge>
    </Group>
  );
}
