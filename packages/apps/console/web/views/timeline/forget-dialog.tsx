// The dialog of `moldau forget`. It shows where a key's records are before it asks.
import { Alert, Autocomplete, Checkbox, Group, Text, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useState } from 'react';
import type { Copy, Erasure, StoredErasure } from '../../../src/api/erasure/erasure-contract.ts';
import type { TimelineEntry } from '../../../src/api/timeline/timeline-contract.ts';
import { moldauCommand, operands } from '../../../src/command-line.ts';
import { ActionDialog } from '../../components/action.tsx';
import { type Column, DataTable } from '../../components/data-table.tsx';
import { Loaded } from '../../components/states.tsx';
import { path, request, useApi } from '../../data/api.ts';
import { formatCount, formatTime } from '../../i18n/format.ts';
import { defineMessages } from '../../i18n/locale.ts';

/** The server sends the English ones. */
const KOREAN_REMEDIES: Readonly<Record<Copy['kind'], string>> = {
  archive: '',
  backup: '',
  index: '검색 엔진에서 문서를 삭제하세요.',
  topic: '토픽에 retention.ms를 설정하세요.',
  'dead-letters': '토픽에 retention.ms를 설정하세요.',
  'compacted-topic': '같은 사람의 키라면 원본 행을 삭제하거나 툼스톤을 보내세요.',
  'restored-topic': '다 쓴 뒤에 토픽을 삭제하세요.',
  'stream-store': '애플리케이션에서 항목을 삭제하세요.',
  export: '파일을 삭제하세요.',
  webhook: '수신 측에 삭제를 요청하세요.',
  sink: '대상 시스템에서 레코드를 삭제하세요.',
};

const t = defineMessages({
  en: {
    title: 'Forget a key',
    submit: 'Forget',
    warning: "The key's records so far are erased from the topic's archives and search indexes, for good.",
    done: 'The request is stored. Open the dialog again for its progress.',
    topic: 'Topic',
    key: 'Exact key',
    hex: 'Hexadecimal bytes',
    requested: (time: string) =>
      `This key was forgotten at ${time}. A new request also covers later records.`,
    noConnectors:
      'You may not view connectors, so archives and indexes are not listed. They are still erased.',
    copy: 'Copy',
    name: 'Name',
    records: 'Records',
    outcome: 'Outcome',
    orMore: (count: string) => `${count} or more`,
    expires: (time: string) => `Expires by ${time}`,
    oldFiles: 'Old files stay for up to two hours.',
    outcomes: {
      planned: 'Will be erased',
      waiting: 'Waiting',
      erased: 'Erased',
      stays: 'Stays',
      unknown: 'Unknown',
    },
    kinds: {
      archive: 'Archive',
      index: 'Search index',
      topic: 'Topic',
      'dead-letters': 'Dead letters',
      backup: 'Backup',
      'compacted-topic': 'Compacted topic',
      'restored-topic': 'Restored topic',
      'stream-store': 'Stream stores',
      export: 'Exported files',
      webhook: 'Webhook',
      sink: 'Sink',
    },
    remedy: ({ remedy = '' }: Copy) => remedy,
  },
  ko: {
    title: '키 삭제',
    submit: '삭제',
    warning: '이 키의 지금까지의 레코드를 토픽의 아카이브와 검색 인덱스에서 영구히 삭제합니다.',
    done: '요청을 저장했습니다. 진행 상황은 이 창을 다시 열어 확인하세요.',
    topic: '토픽',
    key: '정확한 키',
    hex: '16진수 바이트',
    requested: (time) => `${time}에 삭제를 요청한 키입니다. 다시 요청하면 그 뒤의 레코드도 삭제합니다.`,
    noConnectors: '커넥터를 볼 권한이 없어 아카이브와 인덱스는 표시하지 않습니다. 삭제는 그대로 진행됩니다.',
    copy: '사본',
    name: '이름',
    records: '레코드',
    outcome: '결과',
    orMore: (count) => `${count} 이상`,
    expires: (time) => `${time}까지 만료`,
    oldFiles: '이전 파일은 최대 두 시간 동안 남습니다.',
    outcomes: {
      planned: '삭제 예정',
      waiting: '대기 중',
      erased: '삭제됨',
      stays: '남음',
      unknown: '알 수 없음',
    },
    kinds: {
      archive: '아카이브',
      index: '검색 인덱스',
      topic: '토픽',
      'dead-letters': '데드 레터',
      backup: '백업',
      'compacted-topic': '컴팩션 토픽',
      'restored-topic': '복원된 토픽',
      'stream-store': '스트림 저장소',
      export: '내보낸 파일',
      webhook: '웹훅',
      sink: '싱크',
    },
    remedy: ({ kind }) => KOREAN_REMEDIES[kind],
  },
});

/** Each preview searches the topic and its archive. */
const TYPING_PAUSE_MS = 600;

interface ForgetDialogProps {
  /** What the user has searched for, which can be a part of the key. */
  readonly searched: string;
  readonly entries: readonly TimelineEntry[];
  readonly close: () => void;
}

export function ForgetDialog({ searched, entries, close }: ForgetDialogProps) {
  const found = entries.filter(({ kind, match }) => kind === 'event' && match.by === 'key');
  const [first] = found;
  const [form, setForm] = useState({
    topic: first?.topic ?? '',
    key: first?.key?.text ?? searched,
    encoding: first?.key?.format === 'hex' ? 'hex' : 'text',
  });
  const [asked] = useDebouncedValue(form, TYPING_PAUSE_MS);
  const { topic, ...key } = asked;
  const url = path`/topics/${topic}/erasure`;
  const isComplete = topic !== '' && key.key !== '';
  const preview = useApi<Erasure>(url, key, { interval: false, enabled: isComplete });
  const isHex = form.encoding === 'hex';
  return (
    <ActionDialog
      title={t.title}
      submit={t.submit}
      size="xl"
      warning={t.warning}
      confirmName={form.key}
      isValid={asked === form && preview.isSuccess && !preview.isPlaceholderData}
      cli={moldauCommand('forget', operands(form.key), '--topic', form.topic || 'TOPIC', isHex && '--hex')}
      run={() => request<StoredErasure>('POST', url, key)}
      done={t.done}
      close={close}
    >
      <Group align="flex-end" gap="xs">
        <Autocomplete
          label={t.topic}
          flex="1 1 160px"
          data={[...new Set(found.map((entry) => entry.topic))]}
          value={form.topic}
          onChange={(value) => setForm({ ...form, topic: value })}
        />
        <TextInput
          label={t.key}
          flex="1 1 160px"
          value={form.key}
          onChange={(event) => setForm({ ...form, key: event.currentTarget.value })}
        />
        <Checkbox
          label={t.hex}
          mb={8}
          checked={isHex}
          onChange={() => setForm({ ...form, encoding: isHex ? 'text' : 'hex' })}
        />
      </Group>
      {isComplete && <Loaded query={preview}>{(erasure) => <Copies erasure={erasure} />}</Loaded>}
    </ActionDialog>
  );
}

function Copies({ erasure }: { readonly erasure: Erasure }) {
  const { untilMs, isRequested, hasConnectors, copies } = erasure;
  const columns: Column<Copy>[] = [
    { title: t.copy, cell: ({ kind }) => t.kinds[kind] },
    {
      title: t.name,
      cell: ({ name, index }) => <span className="name">{index ? `${name} (${index})` : name}</span>,
    },
    {
      title: t.records,
      numeric: true,
      cell: ({ count }) => count && (count.isComplete ? String : t.orMore)(formatCount(count.records)),
    },
    {
      title: t.outcome,
      cell: ({ outcome, keptMs = 0 }) =>
        outcome === 'expires' ? t.expires(formatTime(untilMs + keptMs)) : t.outcomes[outcome],
    },
  ];
  const explain = (copy: Copy) => {
    if (copy.kind === 'archive' && copy.outcome === 'erased') return <Text size="xs">{t.oldFiles}</Text>;
    const text = `${copy.reason ?? ''} ${copy.remedy === undefined ? '' : t.remedy(copy)}`.trim();
    return text !== '' && <Text size="xs">{text}</Text>;
  };
  return (
    <>
      {isRequested && <Alert role="note">{t.requested(formatTime(untilMs))}</Alert>}
      {!hasConnectors && <Alert role="note">{t.noConnectors}</Alert>}
      <DataTable
        label={t.title}
        columns={columns}
        rows={copies}
        rowKey={(_, index) => index}
        below={explain}
      />
    </>
  );
}
