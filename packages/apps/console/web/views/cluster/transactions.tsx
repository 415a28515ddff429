// Open and hanging transactions, with the actions that abort them.
import { Badge, Button, Group, Text } from '@mantine/core';
import { CircleCheck } from 'lucide-react';
import type { HangingTransaction, OpenTransaction } from '../../../src/api/cluster/cluster-contract.ts';
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { ActionButton, ActionDialog } from '../../components/action.tsx';
import { type Column, DataTable, ListTable } from '../../components/data-table.tsx';
import { TopicLink } from '../../components/links.tsx';
import { Section } from '../../components/page.tsx';
import { EmptyState, Loaded } from '../../components/states.tsx';
import { request, useApi } from '../../data/api.ts';
import { formatDuration, formatTime } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';

const t = defineMessages({
  en: {
    open: 'Open transactions',
    none: 'No transaction is open',
    noneDetail: 'While a transaction is open, read_committed consumers wait at its first record.',
    id: 'Transactional ID',
    state: 'State',
    topics: 'Topics',
    age: 'Open for',
    timeout: 'Timeout',
    abort: 'Abort',
    abortTitle: 'Abort transaction',
    abortWarning:
      'The records of this transaction are discarded, and its producer is fenced and must restart.',
    abortHangingWarning: 'The records of this transaction in this partition are discarded.',
    aborted: 'Aborted the transaction',
    hanging: 'Hanging transactions',
    hangingDetail:
      'A hanging transaction is unknown to its coordinator, so it blocks consumers until you abort it.',
    noHanging: 'No transaction has been hanging for more than 20 minutes',
    scan: 'Scan again',
    topic: 'Topic',
    partition: 'Partition',
    start: 'First offset',
    producer: 'Producer ID',
    last: 'Last record',
  },
  ko: {
    open: '열린 트랜잭션',
    none: '열린 트랜잭션이 없습니다',
    noneDetail: '트랜잭션이 열려 있는 동안 read_committed 컨슈머는 그 첫 레코드에서 대기합니다.',
    id: '트랜잭션 ID',
    state: '상태',
    topics: '토픽',
    age: '경과 시간',
    timeout: '제한 시간',
    abort: '중단',
    abortTitle: '트랜잭션 중단',
    abortWarning: '이 트랜잭션의 레코드가 폐기되며, 프로듀서는 차단되어 다시 시작해야 합니다.',
    abortHangingWarning: '이 파티션에 있는 이 트랜잭션의 레코드가 폐기됩니다.',
    aborted: '트랜잭션을 중단했습니다',
    hanging: '멈춘 트랜잭션',
    hangingDetail: '멈춘 트랜잭션은 코디네이터가 알지 못하므로, 직접 중단할 때까지 컨슈머를 막습니다.',
    noHanging: '20분 넘게 멈춘 트랜잭션이 없습니다',
    scan: '다시 검사',
    topic: '토픽',
    partition: '파티션',
    start: '첫 오프셋',
    producer: '프로듀서 ID',
    last: '마지막 레코드',
  },
});

const OPEN_COLUMNS: readonly Column<OpenTransaction>[] = [
  {
    title: t.id,
    sort: 'transactionalId',
    cell: ({ transactionalId }) => (
      <Text fw={500} size="sm" className="name">
        {transactionalId}
      </Text>
    ),
  },
  { title: t.state, secondary: true, cell: ({ state }) => <Badge>{state}</Badge> },
  {
    title: t.topics,
    secondary: true,
    cell: ({ topics }) => (
      <Group gap="xs">
        {topics.map((name) => (
          <TopicLink key={name} name={name} />
        ))}
      </Group>
    ),
  },
  {
    title: t.age,
    sort: 'startTimeMs',
    numeric: true,
    cell: ({ startTimeMs }) => formatDuration(startTimeMs && Math.max(0, Date.now() - startTimeMs)),
  },
  { title: t.timeout, numeric: true, secondary: true, cell: ({ timeoutMs }) => formatDuration(timeoutMs) },
  {
    title: '',
    cell: ({ transactionalId }) => (
      <Abort
        url="/transactions/abort"
        body={{ transactionalId }}
        name={transactionalId}
        cli={moldauCommand('transactions', 'abort', operands(transactionalId))}
        warning={t.abortWarning}
      />
    ),
  },
];

const HANGING_COLUMNS: readonly Column<HangingTransaction>[] = [
  { title: t.topic, cell: ({ topic }) => <TopicLink name={topic} /> },
  { title: t.partition, numeric: true, cell: ({ partition }) => partition },
  { title: t.start, numeric: true, secondary: true, cell: ({ startOffset }) => startOffset },
  { title: t.producer, numeric: true, secondary: true, cell: ({ producerId }) => producerId },
  { title: t.last, secondary: true, cell: ({ lastTimestampMs }) => formatTime(lastTimestampMs) },
  {
    title: '',
    cell: ({ topic, partition, startOffset }) => (
      <Abort
        url="/transactions/hanging/abort"
        body={{ topic, partition, startOffset }}
        name={`${topic}-${partition}`}
        cli={moldauCommand('transactions', 'abort', operands(topic, partition), '--start', startOffset)}
        warning={t.abortHangingWarning}
      />
    ),
  },
];

export function Transactions() {
  const hanging = useApi<HangingTransaction[]>('/transactions/hanging', {}, { interval: false });
  return (
    <>
      <ListTable
        label={t.open}
        url="/transactions"
        columns={OPEN_COLUMNS}
        defaultSorting={{ sort: 'startTimeMs', order: 'asc' }}
        rowKey={({ transactionalId }) => transactionalId}
        empty={<EmptyState title={t.none} description={t.noneDetail} />}
      />
      <Section
        title={t.hanging}
        description={t.hangingDetail}
        actions={
          <Button
            variant="default"
            size="xs"
            loading={hanging.isFetching}
            onClick={() => void hanging.refetch()}
          >
            {t.scan}
          </Button>
        }
        flush
      >
        <Loaded query={hanging}>
          {(rows) =>
            rows.length === 0 ? (
              <EmptyState icon={CircleCheck} color="green" title={t.noHanging} />
            ) : (
              <DataTable
                label={t.hanging}
                columns={HANGING_COLUMNS}
                rows={rows}
                rowKey={({ topic, partition, startOffset }) => `${topic}-${partition}@${startOffset}`}
              />
            )
          }
        </Loaded>
      </Section>
    </>
  );
}

interface AbortProps {
  readonly url: string;
  readonly body: object;
  readonly name: string;
  readonly cli: string;
  readonly warning: string;
}

function Abort({ url, body, name, cli, warning }: AbortProps) {
  return (
    <ActionButton
      label={t.abort}
      size="compact-xs"
      dialog={(close) => (
        <ActionDialog
          title={t.abortTitle}
          submit={t.abortTitle}
          warning={warning}
          confirmName={name}
          cli={cli}
          run={() => request('POST', url, body)}
          done={t.aborted}
          close={close}
        />
      )}
    />
  );
}
