// The Messages tab of a topic: the search form, the results with their progress, and the open record.
import { Alert, Anchor, Badge, Button, Group, Menu, Paper, Progress, Stack, Text } from '@mantine/core';
import { Download, Pause, Play, Radio, RefreshCw, SearchX, Send, Undo2 } from 'lucide-react';
import { useState } from 'react';
import type { RecordPreview } from '../../../src/api/records/record-contract.ts';
import { ActionButton } from '../../components/action.tsx';
import { CliEquivalent } from '../../components/code-block.tsx';
import { EmptyState, ErrorState, LoadingState } from '../../components/states.tsx';
import { API_PREFIX } from '../../data/api.ts';
import { formatCount } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';
import './messages.css';
import { ProduceDialog } from './produce-dialog.tsx';
import { MAX_TAIL_RECORDS, type Search, useSearch, useTail } from './record-feeds.ts';
import { RecordPanel } from './record-panel.tsx';
import { RecordTable } from './record-table.tsx';
import { RedriveDialog } from './redrive-dialog.tsx';
import { SearchForm } from './search-form.tsx';
import {
  consumeCommand,
  recordId,
  type Selection,
  streamUrl,
  type UpdateSelection,
  useSelection,
} from './selection.ts';

const t = defineMessages({
  en: {
    produce: 'Produce',
    refresh: 'Refresh',
    tail: 'Live tail',
    pause: 'Pause',
    resume: 'Resume',
    live: 'Live',
    paused: 'Paused',
    cancel: 'Cancel',
    more: 'Load more',
    searchOn: 'Continue the search',
    redrive: (count: string) => `Redrive ${count}`,
    export: 'Export',
    exportListed: 'The listed messages',
    exportAll: 'All matching messages',
    progress: 'Search progress',
    listed: (count: number) => (count === 1 ? '1 message' : `${formatCount(count)} messages`),
    scanned: (count: string, percent: number) => `${count} scanned (${percent}%)`,
    received: (count: string) => `${count} new`,
    skipped: (count: string) =>
      `Messages that this filter could not examine: ${count}. They may match. An export lists all of them.`,
    position: (partition: number, offset: number) => `Partition ${partition}, offset ${offset}`,
    offline: (partitions: string) =>
      `These partitions have no leader, so their messages are missing and the live tail cannot start: ${partitions}.`,
    empty: 'No messages here yet',
    emptyDetail:
      'Produce one, or start the live tail to see messages as they arrive. ' +
      'Messages in or after an open transaction appear only with "Include uncommitted".',
    noMatch: 'No message matches',
    noMatchDetail: 'The search reached the end of the selected partitions.',
    stopped: 'The search was stopped before it found a message',
    waiting: 'Waiting for messages',
    waitingDetail: 'New messages appear here as soon as they are produced.',
    harmless:
      'Reading here joins no consumer group and commits no offsets, so it does not affect applications.',
  },
  ko: {
    produce: '메시지 보내기',
    refresh: '새로고침',
    tail: '실시간 보기',
    pause: '일시 정지',
    resume: '재개',
    live: '실시간',
    paused: '일시 정지됨',
    cancel: '취소',
    more: '더 보기',
    searchOn: '이어서 검색',
    redrive: (count) => `${count}개 재처리`,
    export: '내보내기',
    exportListed: '목록에 있는 메시지',
    exportAll: '조건에 맞는 모든 메시지',
    progress: '검색 진행률',
    listed: (count) => `메시지 ${formatCount(count)}개`,
    scanned: (count, percent) => `${count}개 검사 (${percent}%)`,
    received: (count) => `새 메시지 ${count}개`,
    skipped: (count) =>
      `메시지 ${count}개에는 이 필터를 적용하지 못했습니다. 조건에 맞을 수도 있습니다. 내보내기에 전체 목록이 있습니다.`,
    position: (partition, offset) => `파티션 ${partition}, 오프셋 ${offset}`,
    offline: (partitions) =>
      `다음 파티션에는 리더가 없어 메시지를 표시하거나 실시간으로 따라갈 수 없습니다: ${partitions}`,
    empty: '아직 메시지가 없습니다',
    emptyDetail:
      '메시지를 보내거나 실시간 보기를 켜서 도착하는 메시지를 확인하세요. ' +
      '진행 중인 트랜잭션과 그 뒤의 메시지는 "커밋되지 않은 메시지 포함"을 선택해야 보입니다.',
    noMatch: '조건에 맞는 메시지가 없습니다',
    noMatchDetail: '선택한 파티션을 끝까지 검색했습니다.',
    stopped: '메시지를 찾기 전에 검색을 중단했습니다',
    waiting: '메시지를 기다리는 중입니다',
    waitingDetail: '새 메시지가 도착하면 바로 표시됩니다.',
    harmless:
      '여기서 읽어도 컨슈머 그룹에 참여하거나 오프셋을 커밋하지 않으므로 애플리케이션에 영향이 없습니다.',
  },
});

const MAX_SKIPPED_SHOWN = 3;
const LINE = '1px solid var(--line)';

export default function Messages({ topic }: { readonly topic: string }) {
  const [selection, update] = useSelection();
  const [refreshes, setRefreshes] = useState(0);
  const refresh = (): void => setRefreshes((count) => count + 1);
  const onProduced = selection.live === 'on' ? () => {} : refresh;
  const url = streamUrl(topic, 'search', selection, { from: selection.from, limit: selection.limit });
  const closeRecord = (): void => {
    const link = document.querySelector<HTMLElement>('.records [aria-current="true"] a');
    update({ record: '' });
    // On a narrow screen, the list is hidden until the next render.
    requestAnimationFrame(() => link?.focus());
  };
  return (
    <Stack gap="md">
      <Paper p="sm">
        <SearchForm selection={selection} update={update} />
      </Paper>
      <div className="records-layout">
        <Results key={`${refreshes} ${url}`} {...{ topic, url, selection, update, refresh, onProduced }} />
        {selection.record !== '' && (
          <RecordPanel topic={topic} selection={selection} close={closeRecord} onProduced={onProduced} />
        )}
      </div>
      <Paper p="sm">
        <Stack gap="xs">
          <CliEquivalent command={consumeCommand(topic, selection)} />
          <Text size="xs" c="dimmed">
            {t.harmless}
          </Text>
        </Stack>
      </Paper>
    </Stack>
  );
}

interface ResultsProps {
  readonly topic: string;
  /** The URL of the search. */
  readonly url: string;
  readonly selection: Selection;
  readonly update: UpdateSelection;
  readonly refresh: () => void;
  readonly onProduced: () => void;
}

function Results({ topic, url, selection, update, refresh, onProduced }: ResultsProps) {
  const search = useSearch(url);
  const isLive = selection.live === 'on' && selection.from === 'latest';
  const offline = search.start?.offlinePartitions ?? [];
  const tail = useTail(
    streamUrl(topic, 'follow', selection, { preview: 'true' }),
    // The tail would read a partition that the position omits from its beginning.
    offline.length === 0 ? search.start?.endPosition : undefined,
    isLive,
  );
  // Once the tail has dropped records, the results of the search no longer connect to it.
  const hasGap = tail.received >= MAX_TAIL_RECORDS;
  const records = hasGap ? tail.records : [...tail.records, ...search.records];
  const deadLetters = records.filter(({ origin }) => origin !== undefined);
  const isFiltered = selection.filter !== '' || selection.key !== '';
  const error = search.error ?? (isLive ? tail.error : undefined);
  const total = search.start?.remaining ?? 0;
  const percent = total === 0 ? 0 : Math.floor(100 * (1 - search.remaining / total));
  const skipped = search.skipped + tail.skipped;
  const canResume =
    !search.isRunning &&
    !hasGap &&
    error === undefined &&
    (search.start === undefined || search.remaining > 0);
  const summary = [
    t.listed(records.length),
    isFiltered && total > 0 && t.scanned(formatCount(search.scanned), percent),
    tail.received > 0 && t.received(formatCount(tail.received)),
  ];
  const LiveIcon = isLive ? Pause : selection.live === 'paused' ? Play : Radio;
  return (
    <Paper>
      <Group p="sm" gap="xs" style={{ borderBottom: LINE }} pos="relative">
        <Group gap="xs" flex="1 1 auto">
          {selection.live !== '' && (
            <Badge color={isLive ? 'green' : 'gray'}>{isLive ? t.live : t.paused}</Badge>
          )}
          <Text size="sm" c="dimmed" role={search.isRunning || isLive ? undefined : 'status'}>
            {summary.filter(Boolean).join(' · ')}
          </Text>
          {search.isRunning && isFiltered && (
            <Button size="xs" variant="default" onClick={search.cancel}>
              {t.cancel}
            </Button>
          )}
        </Group>
        <Group gap={6}>
          <Button
            size="xs"
            variant="default"
            leftSection={<LiveIcon size={15} />}
            onClick={() => update({ live: isLive ? 'paused' : 'on', from: 'latest' })}
          >
            {isLive ? t.pause : selection.live === 'paused' ? t.resume : t.tail}
          </Button>
          <Button
            size="xs"
            variant="default"
            leftSection={<RefreshCw size={15} />}
            onClick={() => {
              if (!isLive) update({ live: '' });
              refresh();
            }}
          >
            {t.refresh}
          </Button>
          <ExportMenu topic={topic} selection={selection} records={records} hasSkipped={skipped > 0} />
          {deadLetters.length > 0 && (
            <ActionButton
              size="xs"
              label={t.redrive(formatCount(deadLetters.length))}
              icon={Undo2}
              dialog={(close) => <RedriveDialog topic={topic} deadLetters={deadLetters} close={close} />}
            />
          )}
          <ActionButton
            size="xs"
            variant="filled"
            label={t.produce}
            icon={Send}
            dialog={(close) => <ProduceDialog topic={topic} close={close} onDone={onProduced} />}
          />
        </Group>
        {search.isRunning && isFiltered && (
          <Progress
            aria-label={t.progress}
            value={percent}
            size={3}
            radius={0}
            pos="absolute"
            left={0}
            right={0}
            bottom={-2}
          />
        )}
      </Group>
      {offline.length > 0 && (
        <Alert color="red" radius={0} py="xs" role="note">
          {t.offline(offline.join(', '))}
        </Alert>
      )}
      {skipped > 0 && (
        <Alert color="yellow" radius={0} py="xs" role="note">
          {t.skipped(formatCount(skipped))}
          {[...search.skippedRecords, ...tail.skippedRecords]
            .slice(0, Math.min(skipped, MAX_SKIPPED_SHOWN))
            .map((record) => (
              <Text key={recordId(record)} size="xs" mt={4} className="name">
                <Anchor
                  component="button"
                  inherit
                  c="inherit"
                  underline="always"
                  onClick={() => update({ record: recordId(record) })}
                >
                  {t.position(record.partition, record.offset)}
                </Anchor>
                : <span lang="en">{record.reason}</span>
              </Text>
            ))}
        </Alert>
      )}
      {error && <ErrorState error={error} retry={refresh} />}
      {records.length > 0 ? (
        <RecordTable records={records} openId={selection.record} onOpen={(record) => update({ record })} />
      ) : (
        error === undefined && <NoRecords search={search} isLive={isLive} />
      )}
      {canResume && (
        <Group justify="center" p="sm" style={{ borderTop: LINE }}>
          <Button size="xs" variant="default" onClick={search.resume}>
            {isFiltered ? t.searchOn : t.more}
          </Button>
        </Group>
      )}
    </Paper>
  );
}

function NoRecords({ search, isLive }: { readonly search: Search; readonly isLive: boolean }) {
  if (search.isRunning) return <LoadingState />;
  if (isLive) return <EmptyState icon={Radio} title={t.waiting} description={t.waitingDetail} />;
  if (search.start === undefined || search.remaining > 0)
    return <EmptyState icon={SearchX} title={t.stopped} />;
  if (search.scanned > 0)
    return <EmptyState icon={SearchX} title={t.noMatch} description={t.noMatchDetail} />;
  return <EmptyState title={t.empty} description={t.emptyDetail} />;
}

function ExportMenu({
  topic,
  selection,
  records,
  hasSkipped,
}: Pick<ResultsProps, 'topic' | 'selection'> & {
  readonly records: readonly RecordPreview[];
  readonly hasSkipped: boolean;
}) {
  // The listed records are all the matches between the lowest and the highest offset of each partition.
  const cursor = Array.from(
    Map.groupBy(records, ({ partition }) => partition),
    ([partition, same]) => {
      const offsets = same.map(({ offset }) => offset);
      return `${partition}:${Math.min(...offsets)}-${Math.max(...offsets) + 1}`;
    },
  ).join();
  const items = (title: string, parameters: Readonly<Record<string, string | undefined>>) => (
    <>
      <Menu.Label>{title}</Menu.Label>
      {Object.entries({ jsonl: 'JSON Lines', csv: 'CSV' }).map(([as, name]) => (
        <Menu.Item
          key={as}
          component="a"
          download
          aria-label={`${title}: ${name}`}
          href={API_PREFIX + streamUrl(topic, 'export', selection, { ...parameters, as })}
        >
          {name}
        </Menu.Item>
      ))}
    </>
  );
  return (
    <Menu position="bottom-end" shadow="md">
      <Menu.Target>
        <Button
          size="xs"
          variant="default"
          leftSection={<Download size={15} />}
          disabled={records.length === 0 && !hasSkipped}
        >
          {t.export}
        </Button>
      </Menu.Target>
      <Menu.Dropdown>
        {records.length > 0 && items(t.exportListed, { cursor })}
        {items(t.exportAll, { from: selection.from === 'latest' ? undefined : selection.from })}
      </Menu.Dropdown>
    </Menu>
  );
}
